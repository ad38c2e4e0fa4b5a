"""The code behind tools/gen-docs (generate.py and tables/) and tools/check-links (links.py)."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
