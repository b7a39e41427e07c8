"""Reads server-sent events (HTML, 9.2.6)."""

from __future__ import annotations

import codecs
import re
from typing import Iterable, Iterator, NamedTuple

_EVENT_LENGTH_MAX = 4 * 1024 * 1024
_LINE_END = re.compile("\r\n?|\n")


class ServerEvent(NamedTuple):
    event: str
    data: str
    id: str | None
    """That of this event alone."""


def read_events(chunks: Iterable[bytes]) -> Iterator[ServerEvent]:
    """Leaves out an event whose end is missing. Raises `OSError` for one that is longer than any that a node sends."""
    decoder = codecs.getincrementaldecoder("utf-8-sig")("replace")
    rest, follows_return = "", False
    fields: dict[str, str] = {}
    for chunk in chunks:
        if not (text := decoder.decode(chunk)):
            continue
        # A chunk may end between CR and LF.
        *lines, rest = _LINE_END.split(rest + (text.removeprefix("\n") if follows_return else text))
        follows_return = text.endswith("\r")
        for line in lines:
            name, _, value = line.partition(":")
            value = value.removeprefix(" ")
            if line == "":
                if "data" in fields:
                    yield ServerEvent(fields.get("event") or "message", fields["data"], fields.get("id"))
                fields = {}
            elif name == "data" and name in fields:
                fields[name] += f"\n{value}"
            elif name in ("data", "event", "id"):
                fields[name] = value
        if len(rest) + len(fields.get("data", "")) > _EVENT_LENGTH_MAX:
            raise OSError(f"an event is longer than {_EVENT_LENGTH_MAX} characters")
