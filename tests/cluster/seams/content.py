"""The content of a volume, as a value that is cheap to keep and to compare.

The test uses three small areas of a volume: its start, the end of its first chunk, and the end of
its first region. A volume of 16 GiB therefore costs about as much as a small one.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.models.volume import KIB, MIB

BLOCK = 64 * KIB
AREAS = [(0, MIB)] + [(edge - 3 * BLOCK, edge + 3 * BLOCK) for edge in (16 * MIB, 16 * KIB * MIB)]
SIZES = (MIB // 2 + 4 * KIB, MIB, 17 * MIB, 17 * MIB, AREAS[-1][1])
_ZEROS = bytes(BLOCK)


def areas(size):
    """The start and end of each area in a volume of this size."""
    return [(start, min(end, size)) for start, end in AREAS if start < size]


@dataclass(frozen=True)
class Content:
    blocks: dict[int, bytes] = field(default_factory=dict, repr=False)  # by offset; none is zero

    @classmethod
    def read(cls, read, size):
        """`read` takes an offset and a length."""
        content = cls()
        for start, end in areas(size):
            content = content.written(start, read(start, end - start))
        return content

    def written(self, offset, data):
        blocks = dict(self.blocks)
        for start in range(offset - offset % BLOCK, offset + len(data), BLOCK):
            old, skip = blocks.pop(start, _ZEROS), max(offset - start, 0)
            piece = data[start + skip - offset : start + BLOCK - offset]
            if (new := old[:skip] + piece + old[skip + len(piece) :]) != _ZEROS:
                blocks[start] = new
        return Content(blocks)

    def assert_is(self, expected, name):
        wrong = [
            f"{offset:#x}" + ("" if offset in self.blocks else " (zeros)")
            for offset in sorted(self.blocks.keys() | expected.blocks.keys())
            if self.blocks.get(offset) != expected.blocks.get(offset)
        ]
        assert not wrong, f"{name} has the wrong content in the blocks at {', '.join(wrong)}"
