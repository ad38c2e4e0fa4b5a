"""The formats of a store, as the bits of `StoreFeatures` and by the names that the JSON shows.

Releases up to 0.5.0 enabled them one by one. Now a cluster at the floor has them all
(docs/formats/control-plane.md). Plain values, any thread.
"""

# What needs each format, in the order of their bits.
PURPOSES = {
    "layers": "snapshots and clones",
    "loading": "backups and imports",
    "guards": "lasting safeguards",
    "pruning": "small checkpoints",
}
GUARDS, PRUNING = 4, 8
STORE_FORMATS = 15
NEWEST_LOG = "log"  # the name under which an upgrade is listed until it is complete


def feature_names(mask: int) -> tuple[str, ...]:
    """A format of a newer program is named by its bit, such as "bit 4"."""
    known = dict(enumerate(PURPOSES))
    return tuple(
        known.get(bit, f"bit {bit}") for bit in range(mask.bit_length()) if mask >> bit & 1
    )
