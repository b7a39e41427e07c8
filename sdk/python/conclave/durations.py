"""Durations, with the same texts as in sdk/flow/duration.ts."""

from __future__ import annotations

import math
import re
from datetime import timedelta
from typing import Union

Duration = Union[float, str, timedelta]
"""Seconds as for `time.sleep`, a `timedelta`, or a text such as "500 ms", "1 hour 30 min" or "3 days"."""

_UNITS = (
    ("ms|milliseconds?", 1),
    ("s|secs?|seconds?", 1_000),
    ("m|mins?|minutes?", 60_000),
    ("h|hrs?|hours?", 3_600_000),
    ("d|days?", 86_400_000),
    ("w|weeks?", 604_800_000),
)
_PART = re.compile(r"\s*([0-9]+(?:\.[0-9]+)?)\s*([a-z]+)[\s,]*")
_HUNDRED_YEARS_MS = 36_525 * 86_400_000


def _read(text: str) -> float:
    ms, at = 0.0, 0
    while part := _PART.match(text, at):
        ms += float(part[1]) * next((size for names, size in _UNITS if re.fullmatch(names, part[2])), math.nan)
        at = part.end()
    return ms if 0 < at == len(text) else math.nan


def ms_of(duration: Duration) -> int:
    """Whole milliseconds. Raises `ValueError` for anything that is no duration."""
    ms = math.nan
    if isinstance(duration, str):
        ms = _read(duration.lower())
    elif isinstance(duration, timedelta):
        ms = duration.total_seconds() * 1_000
    elif isinstance(duration, (int, float)) and not isinstance(duration, bool):
        ms = duration * 1_000
    if 0 <= ms <= _HUNDRED_YEARS_MS:
        return math.floor(ms + 0.5)
    raise ValueError(f'{duration!r} is not a duration. Write seconds, a timedelta, or a text such as "3 days".')
