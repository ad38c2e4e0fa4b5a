"""The parameters of a StorageClass, from the table by which the CSI driver accepts them."""

from __future__ import annotations

from csi_driver.parameters import MEANINGS

from doctools.markdown import code, prose, table


def blocks() -> dict[str, str]:
    rows = ((code(key), prose(meaning)) for key, meaning in MEANINGS.items())
    return {"csi/parameters": table(("parameter", "meaning"), rows)}
