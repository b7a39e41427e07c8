"""The text of a run's streams. The rules are those of sdk/client/run-text.ts."""

from __future__ import annotations

from typing import Any, Iterator, NamedTuple


class NewText(NamedTuple):
    name: str
    text: str
    replaces: bool
    """What was given out of this stream is void, and `text` is the beginning of the new try."""


class _Shown:
    """What a reader has got of one stream, and how much of that the present try has said."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.text = ""
        self.said = 0

    def add(self, piece: str) -> NewText:
        known = self.text[self.said : self.said + len(piece)]
        if not piece.startswith(known):
            return self.replace(piece)
        self.text += piece[len(known) :]
        self.said += len(piece)
        return NewText(self.name, piece[len(known) :], False)

    def replace(self, piece: str) -> NewText:
        self.text = self.text[: self.said] + piece
        self.said = len(self.text)
        return NewText(self.name, self.text, True)


class StreamTexts:
    """Compares each new try of a stream with what was given out, so that only its news follow."""

    def __init__(self, position: int) -> None:
        """`position`: that of the run when the reader came."""
        self._streams: dict[str, _Shown] = {}
        self._backlog = position

    def take(self, event: dict[str, Any]) -> list[NewText]:
        """Takes each event of the run from the first. Tries that were void when the reader came are left out."""
        news = list(self._compare(event))
        if self._backlog == 0:
            return news
        self._backlog -= 1
        if self._backlog > 0:
            return []
        for shown in self._streams.values():
            shown.text = shown.text[: shown.said]
        return [NewText(shown.name, shown.text, False) for shown in self._streams.values()]

    def _compare(self, event: dict[str, Any]) -> Iterator[NewText]:
        kind = event["type"]
        if kind == "ended" and event["status"] == "succeeded":
            for shown in self._streams.values():
                # The stream was given up, or its last try was shorter than an earlier one.
                if shown.said < len(shown.text):
                    yield shown.replace("")
        elif kind in ("piece", "restarted"):
            shown = self._streams.setdefault(event["stream"], _Shown(event["name"]))
            if kind == "piece":
                yield shown.add(event["text"])
            else:
                shown.said = 0
