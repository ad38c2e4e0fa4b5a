"""The real configuration of the site, on a small manual. The stage `lint` builds the real one."""

import shutil

import pytest
from harness.paths import ROOT
from mkdocs.commands.build import build
from mkdocs.config import load_config
from mkdocs.exceptions import Abort

PAGES = {
    "README.md": "# Top\n## I/O -- twice\n## I/O -- twice\n",
    "docs/README.md": "# Index\n## Guides\n- [First guide](a.md)\n- [Internals](internals.md)\n",
    "docs/internals.md": "# Internals\n- [The rules](rules.md)\n",
    "docs/rules.md": "# Rules\n",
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
    assert "The rules" in html
    assert "mermaid" not in html


@pytest.mark.skipif(not shutil.which("npm"), reason="npm fetches Mermaid")
@pytest.mark.long
def test_the_site_has_its_own_mermaid_for_a_page_with_a_diagram(tmp_path):
    html = built_guide(tmp_path, PAGES | {"docs/a.md": "```mermaid\nflowchart LR\n```\n"})
    assert '<div class="mermaid">flowchart LR</div>' in html
    assert '<script src="../mermaid/mermaid.tiny.js">' in html
    assert (tmp_path / "build/site/mermaid/mermaid.tiny.js").is_file()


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
