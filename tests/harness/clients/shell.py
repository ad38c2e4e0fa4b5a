"""The command line in the test's process, against the metaservers of the fixture `cluster`."""

import asyncio
import json
import re

from curve_py.cli.main import main
from curve_py.proto import meta_pb2
from curve_py.proto import share_pb2 as pb
from harness.wait import eventually_async


class Shell:
    def __init__(self, cluster, capsys):
        self.cluster, self.capsys = cluster, capsys
        self.tasks = []
        self.reported = {}  # further fields of each report

    async def run(self, line, code=0):
        """Returns standard output, or standard error if the command is to fail."""
        self.capsys.readouterr()
        found = await asyncio.to_thread(main, line.split())
        printed = self.capsys.readouterr()
        assert found == code, printed
        return printed.out or printed.err

    async def json(self, line, code=0):
        return json.loads(await self.run(f"{line} --json", code))

    async def rows(self, line):
        """Of all tables, without their headings."""
        lines = (await self.run(line)).splitlines()
        return [
            re.split("  +", row.strip())
            for row in lines
            if "  " in row.strip() and not row.isupper()
        ]

    async def codes(self):
        await eventually_async(self._has_settled)
        findings = (await self.json("status"))["findings"]  # the stand-in stores have some too
        return [(each["code"], each["subject"]) for each in findings if "share" in each["code"]]

    async def _has_settled(self):
        """Whether the metaservers have the reports with the present further fields."""
        shares = (await self.cluster.call("ListShares", pb.ListSharesRequest())).shares
        return all(getattr(s.report, k) == v for s in shares for k, v in self.reported.items())

    async def start_server(self, number):
        self.tasks.append(asyncio.create_task(self._serve(f"n{number}", f"127.0.0.{number}")))

        async def is_heard():
            answer = await self.cluster.call("ListShares", pb.ListSharesRequest())
            return len(answer.servers) == len(self.tasks)

        await eventually_async(is_heard)

    async def _serve(self, node_id, address):
        generations, reports = {}, []
        while True:
            request = pb.ShareHeartbeatRequest(
                node_id=node_id, address=address, version="9.9", reports=reports
            )
            reports = []
            for share in (await self.cluster.call("ShareHeartbeat", request)).assignments:
                if generations.get(share.volume_id, -1) < share.generation:
                    take = pb.TakeShareRequest(volume_id=share.volume_id, node_id=node_id)
                    taken = await self.cluster.call("TakeShare", take)
                    generations[share.volume_id] = taken.generation
                fields = {"available_bytes": share.size_bytes, "total_inodes": 100, **self.reported}
                reports.append(
                    pb.ShareReport(
                        volume_id=share.volume_id,
                        generation=generations[share.volume_id],
                        serving=True,
                        applied_version=share.version,
                        filled_bytes=share.size_bytes,
                        total_bytes=share.size_bytes,
                        **fields,
                    )
                )
            await asyncio.sleep(0.02)

    async def publish_directory(self, name, node_id):
        """Of the first share, as the CSI controller does."""
        request = pb.CreateShareDirectoryRequest(
            volume_id=1,
            name=name,
            size_bytes=1 << 20,
            enforce_size=True,
            labels={"kubernetes.claim": f"web/{name}"},
        )
        directory = await self.cluster.call("CreateShareDirectory", request)
        await self.cluster.call(
            "RegisterNode", meta_pb2.RegisterNodeRequest(node_id=node_id, zone="z")
        )
        publish = pb.PublishShareRequest(volume_id=1, directory_id=directory.id, node_id=node_id)
        await self.cluster.call("PublishShare", publish)
