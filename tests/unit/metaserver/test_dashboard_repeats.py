"""A form keeps its Idempotency-Key only while the outcome of its change is unknown."""

import shutil
import subprocess
from pathlib import Path

import pytest

import metaserver

SOURCE = Path(metaserver.__file__).parent / "entrypoints/dashboard/repeats.js"
SEND_TWICE = """
const keys = new Set();
async function send(key) {
  keys.add(key);
  throw { status: Number(process.env.STATUS) };
}
for (const _ of [1, 2]) await once(["change"], send).catch(() => {});
console.log(keys.size);
"""


@pytest.mark.skipif(not shutil.which("node"), reason="needs Node.js")
@pytest.mark.parametrize(("status", "keys"), [(409, 2), (507, 2), (0, 1), (503, 1), (504, 1)])
def test_a_refusal_ends_the_key(status, keys):
    printed = subprocess.check_output(
        [shutil.which("node"), "--input-type=module"],
        input=SOURCE.read_text() + SEND_TWICE,
        env={"STATUS": str(status)},
        text=True,
    )
    assert int(printed) == keys
