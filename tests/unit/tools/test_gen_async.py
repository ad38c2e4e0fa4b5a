"""tools/gen-async, in a tree that has two of the library's modules."""

import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
NEW_CALL = """
    def empty(self) -> None:
        run(self._client, operations.empty())
"""


def test_a_new_call_fails_the_check_until_its_twin_is_generated(tmp_path):
    def gen_async(*flags):
        command = [sys.executable, tmp_path / "tools/gen-async", *flags]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    source, twin = (
        tmp_path / "curve_py/client/trash" / name for name in ("api.py", "async_api.py")
    )
    others = ("pyproject.toml", "tools/gen-async", "curve_py/client/cluster.py")
    for path in (source, twin, *(tmp_path / name for name in others)):
        path.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path.relative_to(tmp_path), path)
    assert gen_async().returncode == gen_async("--check").returncode == 0
    before = twin.read_text()

    source.write_text(source.read_text() + NEW_CALL)
    checked = gen_async("--check")
    assert checked.returncode == 1
    assert checked.stderr.startswith("curve_py/client/trash/async_api.py is stale.")
    assert twin.read_text() == before

    assert gen_async().returncode == 0
    assert twin.read_text().removeprefix(before) == (
        "\n    async def empty(self) -> None:\n"
        "        await run_async(self._client, operations.empty())\n"
    )
