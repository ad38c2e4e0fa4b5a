"""The version of the running program. The builds read it here, and tools/release raises it."""

VERSION = "0.7.0"
FLOOR_VERSION = "0.6.0"  # the oldest release whose programs work with this one


def release_of(version: str) -> tuple[int, ...]:
    """The leading numbers of a version, which compare as releases do."""
    return tuple(int(part) for part in version[:20].split(".")[:2] if part.isdecimal())
