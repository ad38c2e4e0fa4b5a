"""Lists of words as people write them, alike in a flag, the environment and a file.

Pure functions, any thread.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterable

# A byte order mark comes along with "$(cat FILE)".
_WORD = re.compile(r"[^\s,;\ufeff]+")


def split_list(given: str | Iterable[str]) -> list[str]:
    """The words of one text or of several, in order and each once.

    Commas, semicolons or white space separate the words of a text. A text may also be a JSON array.
    """
    texts = [given] if isinstance(given, str) else given
    items = (item for text in texts for item in _items(str(text)))
    return list(dict.fromkeys(word for item in items for word in _WORD.findall(item)))


def _items(text: str) -> list[str]:
    with contextlib.suppress(ValueError, RecursionError):
        if isinstance(array := json.loads(text.lstrip("\ufeff")), list):
            return [str(item) for item in array]
    return [text]
