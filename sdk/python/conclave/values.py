"""Users' values as JSON. A number that is read and written again keeps all its digits."""

from __future__ import annotations

import json
import math
import re
from json.encoder import encode_basestring
from typing import Any

from .errors import FinalError

VALUE_BYTES_MAX = 16 * 1024 * 1024
"""`valueBytesMax` of the node's limits."""

_SURROGATE = re.compile("[\ud800-\udfff]")


class _WrittenFloat(float):
    """A number whose text Python would write differently, perhaps with fewer digits."""

    text: str


def _float_of(text: str) -> float:
    number = float(text)
    if repr(number) == text:
        return number
    written = _WrittenFloat(text)
    written.text = text
    return written


def from_json(text: str) -> Any:
    """The empty text, which stands for JavaScript's `undefined`, is `None`."""
    return json.loads(text, parse_float=_float_of) if text else None


def _key(key: object) -> str:
    if isinstance(key, str):
        return encode_basestring(key)
    raise ValueError(f"it has a key of the type {type(key).__name__}, which would come back as a text")


def _write(value: object) -> str:
    if isinstance(value, str):
        return encode_basestring(value)
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return int.__repr__(value)
    if isinstance(value, _WrittenFloat):
        return value.text
    if isinstance(value, float):
        if math.isfinite(value):
            return float.__repr__(value)
        raise ValueError(f"it has the number {value}")
    if isinstance(value, dict):
        return "{" + ",".join([f"{_key(key)}:{_write(part)}" for key, part in value.items()]) + "}"
    if isinstance(value, tuple) and hasattr(value, "_asdict"):
        raise ValueError(f"it has a named tuple of the type {type(value).__name__}, which ._asdict() turns into a dict")
    if isinstance(value, (list, tuple)):
        return "[" + ",".join([_write(part) for part in value]) + "]"
    hint = ', which .model_dump(mode="json") turns into a dict' if hasattr(value, "model_dump") else ""
    raise ValueError(f"it has a value of the type {type(value).__name__}{hint}")


def json_of(value: object, what: str) -> str:
    """Raises `FinalError` for a value that would not come back as it is. `what` names the value there."""
    try:
        text = _write(value)
    except (ValueError, RecursionError) as error:
        why = error if isinstance(error, ValueError) else "it contains itself, or is nested too deeply"
        raise FinalError(f"{what} is not JSON: {why}. Use dicts, lists, texts and numbers.") from None
    # UTF-8 has no form for half of a pair of surrogates.
    text = _SURROGATE.sub(lambda half: f"\\u{ord(half[0]):04x}", text)
    if len(text) * 4 > VALUE_BYTES_MAX and len(text.encode()) > VALUE_BYTES_MAX:
        raise FinalError(
            f"{what} has more than {VALUE_BYTES_MAX} bytes of JSON. Store it elsewhere, and use its address."
        )
    return text
