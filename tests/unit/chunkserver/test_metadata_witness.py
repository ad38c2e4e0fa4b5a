"""A chunkserver remembers how far the metadata has come, also through errors of its disk."""

import asyncio

import pytest

from chunkserver.metadata_witness import MetadataWitness


@pytest.mark.virtual_time
async def test_a_failing_disk_is_logged_once_and_later_gets_the_newest_progress(tmp_path, caplog):
    witness = MetadataWitness(store := tmp_path / "store")
    for progress in (b"1", b"2"):
        witness.hear(progress)
        await asyncio.sleep(1)
    assert caplog.messages == ["the metadata's progress is not saved"]
    store.mkdir()
    witness.hear(b"3")
    witness.hear(b"4")
    await asyncio.sleep(1)
    assert MetadataWitness(store).progress == b"4"
