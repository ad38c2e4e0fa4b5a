"""The Secret of deploy/examples/encrypted.yaml reaches the node plugin, whose image has cryptsetup.

The bed's kernel need not have dm-crypt. tests/vm/luks tests the encryption itself.
"""

from harness.kubernetes.bed.commands import eventually_on_bed
from harness.kubernetes.share_access import events, volume_of


def test_encrypted_claim_is_mounted_or_the_kernel_module_is_named(example):
    def has_come_to_the_kernel():
        is_running = example.get("pod", "ledger")["status"]["phase"] == "Running"
        return is_running or "modprobe dm-crypt" in events(example, "ledger")

    eventually_on_bed(lambda: example.get("sa", "default"), "a service account", seconds=120)
    literal = "--from-literal=encryptionPassphrase=only-for-this-test"
    example.kubectl("create", "secret", "generic", "curve-volume-key", literal)
    example.apply("encrypted.yaml")
    try:
        volume = example.get("pv", volume_of(example, "ledger"))["spec"]
        assert volume["csi"]["volumeHandle"].startswith("curve-luks-")
        assert volume["capacity"]["storage"] == "1Gi"
        eventually_on_bed(has_come_to_the_kernel, "the mount or the node's remedy", seconds=300)
    finally:
        example.kubectl("delete", "storageclass", "curve-encrypted")
