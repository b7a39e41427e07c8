"""Matches events with the waits of one function. The rules are those of sdk/flow/event-waits.ts."""

from __future__ import annotations

from typing import Callable

from .pending import Message, Pending


class EventWaits:
    """The node gives an event to the oldest open operation of its name, and cannot know that nothing awaits it any more.

    Such an event stays here for the next wait that is not lost. All of it follows from the order of the outcomes, so each
    replay matches in the same way. `resume` opens an operation with the first key for a wait whose last one had the second.
    """

    def __init__(self, resume: Callable[[Pending, str, str], None]) -> None:
        self._resume = resume
        self._resumptions: dict[Pending, int] = {}
        """By unsettled wait."""
        self._active: dict[Pending, bool] = {}
        """The unsettled waits but those that are lost and have no operation. True for those that have an operation."""
        self._spare: list[tuple[str, Message]] = []
        """The names and outcomes of the events that no wait has taken, from the oldest."""

    def add(self, wait: Pending) -> None:
        self._resumptions[wait] = 0
        self._active[wait] = True

    def remove(self, wait: Pending) -> bool:
        """Returns false if the wait is settled already."""
        self._active.pop(wait, None)
        return self._resumptions.pop(wait, None) is not None

    def revive(self) -> None:
        """Code awaits a task again that had lost a race."""
        for wait in self._resumptions:
            self._active.setdefault(wait, False)

    def needs_event(self, wait: Pending) -> bool:
        return wait in self._resumptions and not wait.is_lost()

    def on_closed(self, wait: Pending, outcome: Message) -> None:
        """The wait's operation has ended with an event, or without one since it was withdrawn."""
        if wait in self._active:
            self._active[wait] = False
        if outcome.get("isShared"):
            self._spare.append((wait.name, outcome))

    def take(self) -> tuple[Pending, Message] | None:
        """Returns a wait with its event, if there is such a pair. Otherwise gives each wait that needs one an operation."""
        for at, (name, outcome) in enumerate(self._spare):
            takers = [wait for wait in self._active if wait.name == name and not wait.is_lost()]
            if takers:
                taker = min(takers, key=lambda wait: int(wait.key))
                del self._spare[at]
                self.remove(taker)
                return taker, outcome
        for wait in [wait for wait, is_open in self._active.items() if not is_open]:
            if wait.is_lost():
                del self._active[wait]
                continue
            count = self._resumptions[wait]
            self._resumptions[wait], self._active[wait] = count + 1, True
            self._resume(wait, f"{wait.key}.{count + 1}", f"{wait.key}.{count}" if count else wait.key)
        return None
