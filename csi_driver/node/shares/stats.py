"""The usage and the condition of a share or a directory, from its server's last report.

A statfs on the mount would wait while the server is away, which is when the condition matters most.
Pure functions, any thread.
"""

from __future__ import annotations

from csi_driver.node.shares.staleness import withdrawal
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import ShareHandle
from curve_py.proto import share_pb2 as pb


def stats_of(
    share: pb.Share | None, handle: ShareHandle, node_id: str
) -> csi.NodeGetVolumeStatsResponse:
    """`share` is the metaservers' record for `handle`; None if the volume is gone."""
    warning = withdrawal(share, handle, node_id) or _warning_of(share or pb.Share(), handle)
    return csi.NodeGetVolumeStatsResponse(
        usage=_usage_of(share or pb.Share(), handle),
        volume_condition=csi.VolumeCondition(abnormal=bool(warning), message=warning or "in order"),
    )


def _warning_of(share: pb.Share, handle: ShareHandle) -> str:
    if share.problem:
        return f"Share '{share.name}' is not being served. {share.problem}"
    if not handle.directory_id:
        return share.report.warning
    directory = share.directories[0]
    if directory.enforce_size and share.report.serving and not share.report.enforces_sizes:
        return (
            f"The size of this directory is not enforced, because share server {share.server} "
            "has no XFS project quotas. Run the share servers on kernels with CONFIG_XFS_QUOTA."
        )
    return "" if directory.ready else share.report.warning


def _usage_of(share: pb.Share, handle: ShareHandle) -> list[csi.VolumeUsage]:
    report = share.report
    directory = next((d for d in share.directories if d.id == handle.directory_id), None)
    if not report.total_bytes:  # the kubelet discards an answer without any usage
        return [csi.VolumeUsage(unit=csi.VolumeUsage.BYTES, total=(directory or share).size_bytes)]
    total_bytes, used_bytes = report.total_bytes, report.used_bytes
    total_inodes, used_inodes = report.total_inodes, report.used_inodes
    free_bytes, free_inodes = report.available_bytes, max(0, total_inodes - used_inodes)
    own = next((u for u in report.directories if u.directory_id == handle.directory_id), None)
    if directory is not None and own is not None:
        total_bytes, used_bytes = directory.size_bytes, own.used_bytes
        total_inodes, used_inodes = own.total_inodes or total_inodes, own.used_inodes
        # Sizes may be overcommitted, so the share can be full before the directory is.
        free_bytes = min(free_bytes, max(0, total_bytes - used_bytes))
        free_inodes = min(free_inodes, max(0, total_inodes - used_inodes))
    return [
        csi.VolumeUsage(
            unit=csi.VolumeUsage.BYTES, total=total_bytes, used=used_bytes, available=free_bytes
        ),
        csi.VolumeUsage(
            unit=csi.VolumeUsage.INODES, total=total_inodes, used=used_inodes, available=free_inodes
        ),
    ]
