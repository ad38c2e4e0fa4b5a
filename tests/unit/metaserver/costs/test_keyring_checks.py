"""Counts how often the leader asks the metaservers for their keyring, at a handshake each."""

import asyncio
import contextlib
from collections import Counter
from types import SimpleNamespace

from curve_py.access.credential import Credential, rank
from curve_py.access.steps import new_keyring
from curve_py.errors import UnavailableError
from curve_py.proto.access_pb2 import KeyringState
from metaserver.features.access.security import Security
from metaserver.service.watches import Watches


class Leader:
    """Leads a strict cluster with the metaservers a and b."""

    def __init__(self):
        self.asked, self.down, self.metaservers = Counter(), set(), ["a", "b"]
        self.watches = Watches()
        replicator = SimpleNamespace(watches=self.watches, state=SimpleNamespace(chunkservers={}))
        credential = Credential(new_keyring())
        self.security = Security(replicator, None, credential, self.metaservers, self._deliver)

    async def _deliver(self, keyring, address):
        self.asked[address] += 1
        if address in self.down:
            raise UnavailableError("It is down.")
        generation, digest = rank(keyring)
        return KeyringState(generation=generation, digest=digest)

    async def hear_news(self, seconds):
        """Returns the questions of that time."""
        self.asked.clear()
        for _ in range(4 * seconds):
            self.watches.notify_news()
            await asyncio.sleep(0.25)
        return self.asked


@contextlib.asynccontextmanager
async def settled_leader():
    leader = Leader()
    leading = asyncio.create_task(leader.security.lead())
    try:
        await asyncio.sleep(15)
        assert leader.security.progress().is_ready
        yield leader
    finally:
        leading.cancel()


async def test_news_of_chunkservers_causes_no_question():
    async with settled_leader() as leader:
        assert 5 <= (await leader.hear_news(60))["a"] <= 6


async def test_a_new_metaserver_is_asked_at_once():
    async with settled_leader() as leader:
        leader.metaservers.append("c")
        assert (await leader.hear_news(1))["c"] == 1


async def test_a_metaserver_that_fails_is_noticed_and_asked_until_it_confirms():
    async with settled_leader() as leader:
        leader.down.add("b")
        await leader.hear_news(11)
        assert "metaserver b" in leader.security.progress().waits_for[0]
        leader.down.clear()
        await leader.hear_news(1)
        assert not leader.security.progress().waits_for
