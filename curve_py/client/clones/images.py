"""The operation that creates a volume from a disk image.

The code for images and loads is slow to import, so the operation imports it only when it runs.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from curve_py.access.credential import Credential
from curve_py.base.command_text import command_text
from curve_py.client.core.calls import Blocking, Operation
from curve_py.client.core.requests import get_volume
from curve_py.client.transfers.operations import load
from curve_py.errors import ExistsError, ForbiddenError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.records.transfers import OnProgress, transfer_info
from curve_py.records.volumes import VolumeInfo

if TYPE_CHECKING:
    from curve_py.transfers.sources.images import Image


def import_image(
    source: str,
    image_format: str,
    sha256: str,
    request: meta_pb2.LoadVolumeRequest,
    cluster: tuple[Sequence[str], Credential],
    progress: OnProgress | None,
    explain: Callable[[str], None] | None = None,
) -> Operation[VolumeInfo]:
    """`cluster` has the metaservers and the secret."""
    name = request.volume.name

    def report(**fields: Any) -> None:
        if progress is not None:  # no task exists yet
            progress(transfer_info(pb.Transfer(kind="load", name=name, **fields)))

    def prepare() -> Image:
        from curve_py.transfers.sources.images import Following, prepare_image

        following = Following(
            lambda done, total: report(state="running", done_bytes=done, size_bytes=total),
            lambda why: report(state="waiting", error=why),
        )
        return stack.enter_context(prepare_image(source, image_format, sha256, following))

    def load_locally() -> None:
        from curve_py.client.clones.local_load import load_here

        load_here(*cluster, volume, image.open, progress)

    yield from _check_name_is_free(name)
    with contextlib.ExitStack() as stack:
        image: Image = yield Blocking(prepare)
        request.source.MergeFrom(image.source)
        volume = yield from load(request)
        if explain and not request.volume.sector_bytes:
            explain(_sector_sentence(volume, image))
        if not request.source.local:
            return volume
        yield Blocking(load_locally)
    return (yield from get_volume(volume.name))


def _sector_sentence(volume: VolumeInfo, image: Image) -> str:
    detected = image.source.sector_bytes
    if volume.sector_bytes == detected:
        return f"It has sectors of {detected} bytes, {image.sector_reason}."
    return (
        f"It has sectors of {volume.sector_bytes} bytes, but may need {detected}, "
        f"{image.sector_reason}. "
        + command_text(
            "Once all servers are upgraded, run: curve volume sector-size {} {}",
            volume.name,
            detected,
        )
    )


def _check_name_is_free(name: str) -> Operation[None]:
    """Before a long download. The import of a volume that is still loading may resume."""
    with contextlib.suppress(NotFoundError, InvalidError, ForbiddenError):
        if not (yield from get_volume(name)).load_id:
            raise ExistsError(f"There is a volume '{name}' already.", "Choose another name.")
