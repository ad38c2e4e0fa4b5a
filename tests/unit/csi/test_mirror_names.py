"""Which mirrors the promotion of a namespace takes."""

from types import SimpleNamespace

import pytest

from csi_driver.controller.mirrors.promotion import _is_of_namespace


@pytest.mark.parametrize(
    ("mirror", "volume", "namespace"),
    [
        ("web", "pvc-1", "web"),
        ("shop.web", "pvc-1", "shop"),  # with a group
        ("shop.web", "shop.pvc-1", "web"),
        ("shop.web.logs", "shop.pvc-1", "web"),
        ("shop.shop", "shop.pvc-1", "shop"),
    ],
)
def test_a_project_is_not_taken_for_a_namespace(mirror, volume, namespace):
    found = SimpleNamespace(name=mirror, volumes=[SimpleNamespace(name=volume)])
    assert [each for each in ("shop", "web", "logs") if _is_of_namespace(found, each)] == [
        namespace
    ]
