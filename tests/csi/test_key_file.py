"""Which volumes `curve volume attach --key-file` encrypts, when the agent has only a node's key.

The machine need not have a device-mapper, so the command is stopped once the header is there.
"""

from __future__ import annotations

import pytest
from harness.nodes.csi import MIB, small_cluster

from curve_py.cli.volume import attach, create
from curve_py.errors import ConflictError, UnsupportedError
from curve_py.linux.luks import mappings

pytestmark = pytest.mark.long


def without_dm_crypt(*_arguments, **_keywords):
    raise UnsupportedError("The header is there.")


def test_a_new_volume_is_encrypted_unless_a_writer_comes_between(make_node, monkeypatch, tmp_path):
    monkeypatch.setattr(mappings, "check_host", lambda: None)
    monkeypatch.setattr(mappings, "cryptsetup", without_dm_crypt)
    key_file = tmp_path / "passphrase"
    key_file.write_text("open sesame\n")
    with (
        small_cluster("key-file") as cluster,
        cluster.connect() as root,
    ):
        home, node = cluster.directory, make_node("node-1", cluster=cluster.directory)
        root.keys().create("node", "node", tmp_path / "node.key", subject=node.node_id)
        config = node.directory / "agent.toml"
        config.write_text(config.read_text().replace(f"{home}/secret", f"{tmp_path}/node.key"))
        assert "node.key" in config.read_text()
        node.start_agent()
        monkeypatch.setenv("CURVE_AGENT", str(node.agent_socket))
        for name in ("new", "published", "raced"):
            create.run(name, "4MiB", encrypted=True, dir=home)
        cluster.curve("volume", "publish", "published", "--node", node.node_id)

        with pytest.raises(ConflictError, match="--key-file"):
            attach.run("new", dir=home)
        with pytest.raises(ConflictError, match="exclusive writer"):
            attach.run("new", key_file=key_file, shared=True, dir=home)
        for name in ("new", "published"):
            with pytest.raises(UnsupportedError, match="header is there"):
                attach.run(name, key_file=key_file, steal=name == "published", dir=home)
            with root.volumes().open(name, raw=True, steal=name == "published") as volume:
                assert volume.read(0, 512).startswith(b"LUKS")

        def after_a_writer(*arguments, real=attach.attach_device, **keywords):
            with root.volumes().open("raced", raw=True) as volume:
                volume.write(2 * MIB, b"precious" * 64)
            return real(*arguments, **keywords)

        monkeypatch.setattr(attach, "attach_device", after_a_writer)
        with pytest.raises(ConflictError, match="may hold data"):
            attach.run("raced", key_file=key_file, dir=home)
        with root.volumes().open("raced", raw=True) as volume:
            assert volume.read(2 * MIB, 512) == b"precious" * 64
        assert not node.devices()
        assert not list(root.snapshots().list())
