"""The directory of a cluster on this machine: what `curve up` made and where it is.

Owns: the layout of the directory and its description, cluster.json (docs/reference/cli.md).
Invariant: the description is replaced atomically and never loses an identity. Must not start or
stop anything. May block (disk).
"""

from __future__ import annotations

import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from curve_py.base.chart import by_place
from curve_py.base.files import write_durably
from curve_py.errors import ConfigError, NotFoundError
from curve_py.parsing.user_files import expand_home, read_json

DESCRIPTION_VERSION = 1
ENV_DIRECTORY = "CURVE_DIR"


@dataclass(slots=True)
class LocalMetaserver:
    name: str
    node_id: str
    grpc_address: str
    peer_address: str
    http_address: str


@dataclass(slots=True)
class LocalChunkserver:
    name: str
    data_address: str
    admin_address: str
    http_address: str
    store_bytes: int
    # R1: once its store was seen in the cluster it is never made again by itself.
    formatted: bool = False


@dataclass(slots=True)
class Description:
    cluster_id: str
    name: str
    # R1: once the cluster was seen formed, no metaserver is ever bootstrapped again.
    formed: bool = False
    metaservers: list[LocalMetaserver] = field(default_factory=list)
    chunkservers: list[LocalChunkserver] = field(default_factory=list)
    # Names of chunkservers that were removed: their directories may be there, so they are not used
    # again.
    removed: list[str] = field(default_factory=list)
    # Its services are none of this directory's: only exports and the node agent are.
    elsewhere: bool = False
    version: int = DESCRIPTION_VERSION

    def addresses(self) -> set[str]:
        """HOST:PORT of everything that listens, or will."""
        found: set[str] = set()
        for meta in self.metaservers:
            found |= {meta.grpc_address, meta.peer_address, meta.http_address}
        for chunk in self.chunkservers:
            found |= {chunk.data_address, chunk.admin_address, chunk.http_address}
        return found


def state_directory() -> Path:
    """~/.local/state/curve (XDG_STATE_HOME is honoured)."""
    state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(state) / "curve"


def default_directory() -> Path:
    """$CURVE_DIR, else ~/.local/state/curve/cluster."""
    given = os.environ.get(ENV_DIRECTORY)
    return Path(given) if given else state_directory() / "cluster"


class ClusterDirectory:
    """Paths below one directory, and its description."""

    def __init__(self, path: Path | str | None = None) -> None:
        self.path = expand_home(path or default_directory()).absolute()

    @property
    def secret_file(self) -> Path:
        return self.path / "secret"

    @property
    def description_file(self) -> Path:
        return self.path / "cluster.json"

    @property
    def place_file(self) -> Path:
        return self.path / "place.json"

    @property
    def relocation_file(self) -> Path:
        """Exists only while `curve up` adapts a copied or moved directory, or was cut off in it."""
        return self.path / "relocation.json"

    @property
    def lock_file(self) -> Path:
        return self.path / "lock"

    @property
    def staged_secret_file(self) -> Path:
        return self.path / "secret.staged"

    def secret_updates(self) -> list[Path]:
        return list(self.path.glob(f"{self.secret_file.name}.{16 * '[0-9a-f]'}.*"))

    def config_file(self, service: str) -> Path:
        return self.path / "etc" / f"{service}.toml"

    def log_file(self, service: str) -> Path:
        return self.path / "log" / f"{service}.log"

    def data_dir(self, service: str) -> Path:
        return self.path / "data" / service

    @property
    def run_dir(self) -> Path:
        return self.path / "run"

    @property
    def exists(self) -> bool:
        return self.description_file.exists()

    def make(self) -> None:
        """The directories, for the owner only."""
        self.path.mkdir(parents=True, exist_ok=True, mode=0o700)
        for name in ("etc", "log", "data", "run"):
            (self.path / name).mkdir(exist_ok=True, mode=0o700)

    def load(self) -> Description:
        """Raises NotFoundError when there is no cluster, ConfigError when it cannot be read."""
        try:
            content: dict[str, Any] = read_json(self.description_file)
            if content["version"] != DESCRIPTION_VERSION:
                raise ConfigError(
                    f"{self.description_file} has version {content['version']}; "
                    f"this program reads {DESCRIPTION_VERSION}."
                )
            content["metaservers"] = [LocalMetaserver(**m) for m in content["metaservers"]]
            content["chunkservers"] = [LocalChunkserver(**c) for c in content["chunkservers"]]
            return Description(**content)
        except FileNotFoundError:
            raise NotFoundError(
                f"There is no cluster in {self.path}.",
                by_place(
                    "Start one with `curve up`, name its directory with --dir or CURVE_DIR, or "
                    "name "
                    "its --metaservers and --secret.",
                    "Run the command in the Pod of a metaserver or of the operator.",
                ),
            ) from None
        except PermissionError:
            raise ConfigError(
                f"The cluster in {self.path} is another user's.",
                "Run this as that user, or name the cluster by --metaservers and --secret.",
            ) from None
        except OSError as error:
            raise ConfigError(
                f"{self.description_file} cannot be read: {error.strerror}."
            ) from None
        except (ValueError, KeyError, TypeError) as error:
            raise ConfigError(f"{self.description_file} is damaged: {error}.") from None

    def save(self, description: Description) -> None:
        """Durable and atomic."""
        write_durably(self.description_file, json.dumps(asdict(description), indent=2) + "\n")
