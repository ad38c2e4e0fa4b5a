"""The model-based test of how features work together (docs/development.md)."""

import pytest

pytest.register_assert_rewrite("seams.runner", "seams.verbs")
