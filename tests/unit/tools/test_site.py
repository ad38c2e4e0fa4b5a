"""The real configuration of the site, on a small manual. The stage `lint` builds the real one."""

import shutil

import pytest
from harness.paths import ROOT
from mkdocs.commands.build import build
from mkdocs.config import load_config
from mkdocs.exceptions import Abort

PAGES = {
    "README.md": "# Top\n## I/O -- twice\n## I/O -- twice\n",
    "docs/README.md": "# Index\n## Guides\n- [First guide](a.md)\n",
    "docs/a.md": "# A\n1. Run:\n\n   ```\n   a <b\n   ```\n2. [Go](../README.md#io----twice-1)\n",
}


def built_guide(root, pages):
    (root / "docs").mkdir()
    (root / "tools").symlink_to(ROOT / "tools")
    for name, text in pages.items():
        (root / name).write_text(text)
    build(load_config(shutil.copy(ROOT / "mkdocs.yml", root), strict=True))
    return (root / "build/site/docs/a.html").read_text().replace("\n", "")


def test_steps_links_and_anchors_work_as_on_github(tmp_path):
    html = built_guide(tmp_path, PAGES)
    assert "<pre><code>a &lt;b</code></pre></li><li>" in html
    assert 'href="../index.html#io----twice-1"' in html
    assert "First guide" in html


@pytest.mark.parametrize(
    ("name", "text", "complaint"),
    [
        ("docs/a.md", "[b](../README.md#gone)", "#gone"),
        ("docs/a.md", "[b](../tools/test)", "tools/test"),
        ("docs/a.md", "Give <name>.", "backticks"),
        ("docs/b.md", "# Not in the index", "docs/b.md"),
    ],
)
def test_a_fault_fails_the_build(tmp_path, caplog, name, text, complaint):
    with pytest.raises(Abort):
        built_guide(tmp_path, PAGES | {name: text})
    assert complaint in caplog.text
