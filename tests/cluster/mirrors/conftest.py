"""Two real clusters that share nothing but a repository."""

import contextlib

import pytest
from harness.mirror_sites import Site


@pytest.fixture(scope="module")
def two_sites(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(Site(tmp_path_factory.mktemp(name) / "c")) for name in ("a", "b")
        ]


@pytest.fixture
def sites(two_sites):
    yield two_sites
    for site in two_sites:
        site.empty()


@pytest.fixture
def url(tmp_path):
    return f"file://{tmp_path}/repository"
