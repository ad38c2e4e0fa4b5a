"""The documents of a mirror. They are validated when they are read. No I/O, any thread."""

from __future__ import annotations

from typing import Annotated, Any

from google.protobuf import json_format
from pydantic import BaseModel, Field

from curve_py.backup.documents import Document, Manifest, corrupt
from curve_py.base.types import MIRROR_ROUND_PATTERN, MIRROR_ROUNDS_MAX, MIRROR_VOLUMES_MAX
from curve_py.proto.mirror_pb2 import MirrorRound, MirrorVolume

SENDING_ROLES = ("primary", "demoting")

_Number = Annotated[int, Field(ge=0, lt=2**63)]
_Word = Annotated[str, Field(max_length=128)]
_Name = Annotated[str, Field(pattern=rf"^{MIRROR_ROUND_PATTERN}/[0-9a-f]{{16}}\.[a-z]{{1,10}}$")]


def number_of(name: str) -> int:
    """Returns a round's number, given its id or the name of one of its objects."""
    return int(name.partition("-")[0])


class RoundEntry(BaseModel):
    """As the message MirrorRound."""

    model_config = Document.model_config

    id: Annotated[str, Field(pattern=f"^{MIRROR_ROUND_PATTERN}$")]
    taken_at_ms: _Number
    document: _Name
    sha256: _Word
    final: bool = False
    full: bool = False

    @classmethod
    def of(cls, message: MirrorRound) -> RoundEntry:
        return cls(**{name: getattr(message, name) for name in cls.model_fields})

    def message(self) -> MirrorRound:
        return MirrorRound(**self.model_dump())


class Site(Document):
    """What one cluster tells the other. Only that cluster writes it."""

    mirror_id: _Word
    cluster: _Word
    role: _Word
    serial: _Number = 0  # the version of the mirror's record in that cluster
    since_ms: _Number  # of the role
    every_seconds: _Number
    recipient: _Word = ""
    # Of a primary, those that the repository has. A standby has applied the last one.
    rounds: Annotated[list[RoundEntry], Field(max_length=2 * MIRROR_ROUNDS_MAX)] = Field(default=[])
    reading: _Word = ""  # the round that a standby applies
    damaged: _Word = ""  # a round that it cannot apply
    follows: bool = False  # as a standby, it takes over names and settings
    gaps: Annotated[list[str], Field(max_length=16)] = Field(default=[])  # of a standby

    @property
    def round_ids(self) -> list[str]:
        return [each.id for each in self.rounds]


class Member(BaseModel):
    """One volume of a round."""

    model_config = Document.model_config

    volume: dict[str, Any]  # the message MirrorVolume
    since: _Number  # the round from which on its indexes show every change
    manifest: _Name
    sha256: _Word

    @property
    def key(self) -> str:
        return str(self.volume.get("key"))

    def message(self) -> MirrorVolume:
        try:
            return json_format.ParseDict(self.volume, MirrorVolume(), ignore_unknown_fields=True)
        except (json_format.ParseError, TypeError, ValueError):
            raise corrupt(self.manifest) from None


def volume_fields(message: MirrorVolume) -> dict[str, Any]:
    return json_format.MessageToDict(message, preserving_proto_field_name=True)


class RoundDocument(Document):
    full: bool = False
    members: Annotated[list[Member], Field(max_length=MIRROR_VOLUMES_MAX)] = Field(default=[])
    open_manifest: Manifest | None = None  # only while it is incomplete: that of the next member

    def member(self, key: str) -> Member | None:
        return next((each for each in self.members if each.key == key), None)
