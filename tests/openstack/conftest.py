"""The Cinder driver against a real cluster. The first run downloads OpenStack into build/."""

import pytest
from harness.openstack.cloud import running_cloud
from harness.openstack.site import running_site


@pytest.fixture(scope="module")
def site():
    with running_site() as running:
        yield running


@pytest.fixture(scope="module")
def cloud(site, module_directory):
    with running_cloud(module_directory("cloud"), site) as running:
        yield running
