"""Container images as directories, and the archives in which containerd imports them.

An image directory holds `manifest.json` and one file for each blob, named by its SHA-256 digest.
That is the format of buildah's `dir:` transport. Layers are not compressed, which saves CPU time.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import tarfile
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from harness.kubernetes.bed.cache import file_digest
from harness.kubernetes.bed.commands import run

_MEDIA_TYPE = "application/vnd.oci.image.{}".format


@dataclass(frozen=True)
class Image:
    name: str  # with registry and tag
    directory: Path

    def named(self, name: str) -> Image:
        """Returns the same image under another name."""
        return Image(name, self.directory)

    @property
    def manifest(self) -> bytes:
        return (self.directory / "manifest.json").read_bytes()

    def blob(self, descriptor: Mapping[str, Any]) -> Path:
        return self.directory / str(descriptor["digest"]).removeprefix("sha256:")


def _describe(kind: str, digest: str, size_bytes: int) -> dict[str, Any]:
    return {"mediaType": _MEDIA_TYPE(kind), "digest": f"sha256:{digest}", "size": size_bytes}


def _store(path: Path, kind: str) -> dict[str, Any]:
    digest = file_digest(path)
    return _describe(kind, digest, path.rename(path.with_name(digest)).stat().st_size)


def assemble(
    directory: Path, files: Path, settings: Mapping[str, Any], base: Image | None = None
) -> None:
    """Writes an image with `files` as its top layer. `settings` are Entrypoint, Env and so on."""
    layers: list[dict[str, Any]] = []
    if base:
        manifest = json.loads(base.manifest)
        layers = manifest["layers"]
        settings = {**json.loads(base.blob(manifest["config"]).read_bytes())["config"], **settings}
        for layer in layers:
            os.link(base.blob(layer), directory / base.blob(layer).name)
    files.chmod(0o755)
    run("tar", "--create", "--numeric-owner", "-C", files, "--file", directory / "layer", ".")
    layers.append(_store(directory / "layer", "layer.v1.tar"))
    rootfs = {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]}
    config = {"architecture": "amd64", "os": "linux", "config": settings, "rootfs": rootfs}
    (directory / "config").write_text(json.dumps(config))
    manifest = {
        "schemaVersion": 2,
        "mediaType": _MEDIA_TYPE("manifest.v1+json"),
        "config": _store(directory / "config", "config.v1+json"),
        "layers": layers,
    }
    (directory / "manifest.json").write_text(json.dumps(manifest))


def write_archive(output: IO[bytes], images: Sequence[Image], present: Collection[str]) -> None:
    """Streams an OCI archive of the images, without the blobs whose digests are in `present`."""
    with tarfile.open(fileobj=output, mode="w|", bufsize=1 << 20) as archive:

        def add(name: str, content: bytes) -> None:
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))

        index = []
        blobs = {}
        for image in images:
            digest = hashlib.sha256(image.manifest).hexdigest()
            add(f"blobs/sha256/{digest}", image.manifest)
            descriptor = _describe("manifest.v1+json", digest, len(image.manifest))
            index.append(descriptor | {"annotations": {"io.containerd.image.name": image.name}})
            manifest = json.loads(image.manifest)
            for each in (manifest["config"], *manifest["layers"]):
                if each["digest"] not in present:
                    blobs[each["digest"]] = image.blob(each)
        for path in blobs.values():
            archive.add(path, f"blobs/sha256/{path.name}")
        add("oci-layout", json.dumps({"imageLayoutVersion": "1.0.0"}).encode())
        add("index.json", json.dumps({"schemaVersion": 2, "manifests": index}).encode())
