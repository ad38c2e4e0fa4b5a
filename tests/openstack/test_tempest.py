"""OpenStack's conformance suite, as far as it reaches the driver without Nova and Glance."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from harness.openstack.installations import write_config
from harness.openstack.site import name_of
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

# The other tests of this module need Nova, or Glance without saying so.
_EXTENSION = "volumes_extend.VolumesExtendTest.test_volume_extend_when_volume_has_snapshot"
MODULES = [
    *(
        f"tempest.api.volume.test_{name}"
        for name in (
            *("volumes_get", "volume_delete_cascade", _EXTENSION, "volumes_clone"),
            *("volumes_clone_negative", "volumes_snapshots", "volumes_snapshots_negative"),
        )
    ),
    *(
        f"tempest.api.volume.admin.test_{name}"
        for name in (
            *("backends_capabilities", "volume_pools", "multi_backend", "volume_retype", "qos"),
            *("groups", "group_snapshots", "volume_manage", "snapshot_manage"),
            *("volumes_actions", "snapshots_actions"),
        )
    ),
    *(
        f"cinder_tempest_plugin.api.volume.test_{name}"
        for name in ("volume_revert", "volume_unicode", "multiple_volume_from_resource")
    ),
]
# docs/guides/openstack.md lists the tests that Tempest skips for lack of these services.
ABSENT = re.compile("compute|image|glance|backup", re.IGNORECASE)
WORKERS = 4  # They mostly wait.


def configure(cloud):
    absent = ("nova", "glance", "neutron", "swift", "horizon")
    sections = {
        "DEFAULT": {"log_file": cloud.directory / "tempest.log"},
        "oslo_concurrency": {"lock_path": cloud.directory},
        "auth": {
            "admin_username": "admin",
            "admin_password": cloud.password,
            "admin_project_name": "admin",
            "admin_domain_name": "Default",
            "create_isolated_networks": False,
        },
        "identity": {"uri_v3": cloud.identity_url, "region": "one"},
        "service_available": {"cinder": True, **dict.fromkeys(absent, False)},
        "volume": {
            "max_microversion": "3.70",
            "build_interval": 2,
            "vendor_name": "Curve",
            "storage_protocol": "NVMe-TCP",
            "backend_names": "curve,second",
            "manage_volume_ref": f"source-name,{name_of('%s')}",
            "manage_snapshot_ref": "source-name,snapshot-%s",
        },
        "volume-feature-enabled": {
            "backup": False,
            **dict.fromkeys(("multi_backend", "manage_volume", "manage_snapshot"), True),
            **dict.fromkeys(("volume_revert", "extend_attached_volume"), True),
        },
    }
    write_config(cloud.directory / "tempest.conf", sections)


def run_worker(cloud, number):
    """Returns the report on its share of the modules."""
    report = cloud.directory / f"tempest-{number}.out"
    variables = {"TEMPEST_CONFIG_DIR": str(cloud.directory), "TEMPEST_CONFIG": "tempest.conf"}
    with report.open("w") as output:
        subprocess.run(
            [cloud.python, "-m", "unittest", "--verbose", *MODULES[number::WORKERS]],
            env=cloud.environment | variables,
            cwd=cloud.directory,
            stdout=output,
            stderr=output,
            timeout=2400,
        )
    return report.read_text()


def test_every_selected_test_passes_and_leaves_nothing(cloud, site):
    configure(cloud)
    with ThreadPoolExecutor(WORKERS) as pool:
        text = "".join(pool.map(partial(run_worker, cloud), range(WORKERS)))
    print(text)
    assert len(re.findall(r"^OK\b", text, re.MULTILINE)) == WORKERS, cloud.log("cinder")
    assert all(map(ABSENT.search, re.findall(r"\.\.\. skipped (.*)", text)))
    assert text.count("... ok") > 50
    eventually(site.names, holds=lambda names: not names)
