"""Takes secrets out of texts that are to be passed on.

Curve neither logs secrets nor keeps them in its settings. This catches those that an operator or
another program has put there. Pure.
"""

from __future__ import annotations

import base64
import re

from curve_py.access.key import Key
from curve_py.access.keyring import Keyring

REDACTED = "REDACTED"
_NAME = (
    r"(?:secret|password|passphrase|token|credential|signature|(?:private|access|api)[_-]?key)s?"
)
# Group 1 stays, and the rest of the match goes.
_PATTERNS = [
    re.compile(each, re.IGNORECASE | re.DOTALL)
    for each in (
        r"()-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----.{0,16384}?(?:-----END [A-Z ]+-----|\Z)",
        r"()\b(?:curve1-|AGE-SECRET-KEY-|eyJ)[\w.=-]{16,}",
        r"(\bBearer )[\w.=+/-]{8,}",
        r"(://)[^/\s@\"]{1,512}(?=@)",
        r"(://[^\s?\"]{1,2048}\?)[^\s\"\\]+",
        rf"""({_NAME}\\?["']?[ \t]*[=:][ \t]*\\?["'])[^"'\\\n]+""",
        rf"({_NAME}=)[^\s\"'\\]+",
    )
]


class Redactor:
    def __init__(self, held: Keyring | Key | None) -> None:
        values = [held.private_key] if isinstance(held, Key) else []
        if isinstance(held, Keyring):
            values = [*held.secrets, *held.retired]
        forms = [form for v in values for form in (v.hex(), base64.b64encode(v).decode())]
        self._known = re.compile("|".join(map(re.escape, forms)) or "(?!)", re.IGNORECASE)

    def __call__(self, text: str) -> str:
        text = self._known.sub(REDACTED, text)
        for pattern in _PATTERNS:
            text = pattern.sub(rf"\1{REDACTED}", text)
        return text
