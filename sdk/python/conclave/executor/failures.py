"""Which errors are tried again, and when. The rules are those of sdk/flow/failures.ts."""

from __future__ import annotations

import re
from typing import Any

from ..errors import OperationError

_FIRST_PAUSE_MS = 500
_PAUSE_MS_MAX = 60_000
_RETRY_AFTER_MS_MAX = 86_400_000
_FREE_TRIES_MAX = 100
"""Beyond this many tries, a busy service counts as a failure."""
_MESSAGE_LENGTH_MAX = 2_000
_NUMBER = re.compile(r"[0-9]+(\.[0-9]+)?")


def failure_of(error: BaseException) -> dict[str, Any]:
    code = _field(error, "code")
    has_code = isinstance(code, (str, int)) and not isinstance(code, bool)
    return {**_name_and_message(error), **({"code": code} if has_code else {})}


def _name_and_message(error: BaseException) -> dict[str, str]:
    if isinstance(error, OperationError):
        return {"name": str(error.name), "message": str(error.message)}
    name = type(error).__name__
    try:
        message = str(error) or name
        # The library of OpenAI says only "Connection error."
        why = "" if error.__cause__ is None else str(error.__cause__)
    except Exception:
        return {"name": name, "message": "The error cannot be shown as text."}
    return {"name": name, "message": (message if why in message else f"{message}: {why}")[:_MESSAGE_LENGTH_MAX]}


def _field(holder: object, *names: str) -> Any:
    """The first attribute that is there. Libraries have properties that raise, and answers that are false."""
    for name in names:
        try:
            value = getattr(holder, name)
        except Exception:
            continue
        if value is not None:
            return value
    return None


def _layers_of(error: object) -> list[object]:
    """An error, and the answers and errors that the usual libraries have wrapped in it."""
    layers = [error]
    while len(layers) < 4:
        layers.append(_field(layers[-1], "response", "__cause__"))
    return layers


def _answer_in(error: object) -> tuple[int, Any]:
    """The status and the headers of the HTTP answer in an error of urllib, requests, httpx, aiohttp or openai."""
    for layer in _layers_of(error):
        status = _field(layer, "status_code", "status")
        if isinstance(status, int):
            return status, _field(layer, "headers") or _field(_field(layer, "response"), "headers")
    return 0, None


def _retry_after_ms(headers: Any, now_ms: float) -> int | None:
    from email.utils import mktime_tz, parsedate_tz

    try:
        named = {str(name).lower(): str(value).strip() for name, value in headers.items()}
        exact, after = named.get("retry-after-ms", ""), named.get("retry-after", "")
        if _NUMBER.fullmatch(exact):
            ms = float(exact)
        elif _NUMBER.fullmatch(after):
            ms = float(after) * 1_000
        elif date := parsedate_tz(after):
            ms = mktime_tz(date) * 1_000 - now_ms
        else:
            return None
    except Exception:
        return None
    return round(min(_RETRY_AFTER_MS_MAX, max(0, ms)))


def _pause_ms(count: int) -> int:
    return min(_PAUSE_MS_MAX, _FIRST_PAUSE_MS << min(count, 16))


def next_try(error: BaseException, tries: int, failures: int, retries: int, now_ms: float) -> dict[str, Any] | None:
    """When a step that has raised is tried again, and whether this try counts against its retries; None for never."""
    if _field(error, "retry") is False:
        return None
    status, headers = _answer_in(error)
    after_ms = _retry_after_ms(headers, now_ms)
    if after_ms is None and any(_field(layer, "code") == "insufficient_quota" for layer in _layers_of(error)):
        return None
    if status in (429, 503, 529) and tries < _FREE_TRIES_MAX:
        return {"afterMs": _pause_ms(tries - 1) if after_ms is None else after_ms, "counts": False}
    is_refused = 400 <= status < 500 and status not in (408, 429)
    return None if is_refused or failures >= retries else {"afterMs": _pause_ms(failures), "counts": True}
