"""Ids for tasks and runs that carry their time, as sdk/client/timed-ids.ts makes them."""

from __future__ import annotations

import secrets
import time
from contextlib import suppress
from email.utils import parsedate_to_datetime

_TOLERANCE_S = 60
"""The header `Date` has whole seconds, and an answer may be slow."""


class TimedIds:
    """An agent refuses an id that is too old to be remembered, so the time is the cluster's if this clock differs."""

    def __init__(self) -> None:
        self._offset_s = 0.0

    def note(self, date: str | None) -> None:
        """Takes the header `Date` of a node's response."""
        with suppress(TypeError, ValueError):
            offset_s = parsedate_to_datetime(date or "").timestamp() - time.time()
            self._offset_s = offset_s if abs(offset_s) > _TOLERANCE_S else 0.0

    def next(self) -> str:
        at, random = f"{max(0, int((time.time() + self._offset_s) * 1_000)):012x}", secrets.token_hex(8)
        return f"{at[:8]}-{at[8:]}-8c1a-b{random[:3]}-{random[3:15]}"
