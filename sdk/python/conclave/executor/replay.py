"""One call of a run's function against its journal."""

from __future__ import annotations

import threading
from collections import deque
from contextvars import copy_context
from typing import Any, Callable, Dict, NamedTuple

from ..errors import FinalError, OperationError
from ..run import StepWork
from ..values import from_json, json_of
from .failures import failure_of
from .step_try import Step, StepTry
from .surroundings import Surroundings, current_step, show_error

Message = Dict[str, Any]

UNWINDINGS_MAX = 1_000
"""A function that has caught `Dropped` this often would do so for ever, and is left waiting instead."""


class Dropped(BaseException):
    """Unwinds a function whose execution is over. `except Exception` lets it pass."""


class _Pending(NamedTuple):
    operation: Message
    step: Step | None
    settle: Callable[[Message], None]


def _name_of(operation: Message) -> str:
    return f'the {operation["kind"]} "{operation["name"]}"' if operation["name"] else f"a {operation['kind']}"


def value_of(outcome: Message) -> Any:
    """Returns the value of an outcome, or raises its error."""
    if "error" in outcome:
        error = outcome["error"]
        raise OperationError(error["name"], error["message"], outcome["key"], error.get("code"))
    return from_json(outcome["value"])


class Replay:
    """Operations get their keys in the order in which the function asks for them.

    That order depends on the order of the outcomes, so they are passed on as the journal has them, each after the
    function has done all that follows from the one before and `on_paused` has said so. A first execution is a replay
    of an empty journal. Any thread may call the methods.
    """

    def __init__(self, begin: Message, there: Surroundings) -> None:
        self.begin = begin
        self.is_over = False
        self.on_dropped: Callable[[], None] = lambda: None
        self.patience_ms = 0
        """How long the function may await something of its own before it asks for the operation that is next."""
        self._there = there
        self._lock = threading.RLock()
        self._known = {operation["key"]: operation for operation in begin["operations"]}
        self._pending: dict[str, _Pending] = {}
        self._tries: dict[str, StepTry] = {}
        self._reported: set[str] = set()
        """The steps that have reported their end and wait for their outcome."""
        self._outcomes: deque[Message] = deque()
        self._opened = 0
        self._failed_at: dict[str, int] = {}
        """By key: how many operations the function had asked for when the failure came."""
        self._received_at: dict[str, int] = {}
        """The same for the moment from which the failure can steer the function: it has come, and code waits for it."""
        self._awaited: set[str] = set()
        self._seen = 0
        self._is_busy = True
        self._busy_rounds = 0
        self._cancel_patience: Callable[[], None] | None = None

    def ask(self, operation: Message, work: StepWork | None, settle: Callable[[Message], None]) -> str:
        """Opens the next operation, or finds it in the journal, and returns its key.

        `settle` gets its outcome and must not block.
        """
        if current_step.get() is not None:
            raise FinalError(
                f"The run asks for {_name_of(operation)} inside a step, which a replay skips. Move it out of the step."
            )
        with self._lock:
            self._opened += 1
            key, kind, name = str(self._opened), operation["kind"], operation["name"]
            known = self._known.get(key)
            if known is not None and (known["kind"], known["name"]) != (kind, name):
                self._on_mismatch(key, f"asked for {_name_of(operation)}")
            if self.is_over:
                raise Dropped
            execution, prefix = self.begin["execution"], self.begin["keyPrefix"]
            step = work and Step(execution, key, kind, name, prefix + key, work, copy_context())
            self._pending[key] = _Pending(operation, step, settle)
            self._is_busy = True
            if known is None or (step is not None and not known["isClosed"]):
                self._send("open", key=key, operation=operation)
            if step is not None and known is None and not self.begin["isBudgeted"]:
                self._try(step, (1, 0, 0))
            return key

    def on_awaited(self, key: str) -> None:
        """The function waits for the operation, or looks at its outcome."""
        with self._lock:
            self._awaited.add(key)
            if key in self._failed_at:
                self._received_at.setdefault(key, self._opened)

    def on_paused(self) -> None:
        """Every part of the function waits."""
        with self._lock:
            self._is_busy = False
            self._busy_rounds = 0
            self._turn()

    def on_outcome(self, outcome: Message) -> None:
        with self._lock:
            self._seen += 1
            self._outcomes.append(outcome)
            self._turn()

    def on_go(self, order: Message) -> None:
        with self._lock:
            self._seen += 1
            pending = self._pending.get(order["key"])
            if pending is not None and pending.step is not None and not self.is_over:
                self._try(pending.step, (order["try"], order["failures"], order.get("earlierTries", 0)))

    def count_busy_round(self) -> int:
        """Returns how many calls in a row have found the function at work, without a pause between them."""
        with self._lock:
            self._busy_rounds += self._is_busy
            return self._busy_rounds

    def on_returned(self, result: object) -> None:
        try:
            value = json_of(result, "The result of the run")
        except FinalError as error:
            self.on_raised(error)
        else:
            self._on_ended({"value": value}, "returned")

    def on_raised(self, error: BaseException) -> None:
        if self.is_over:
            return
        end: Message = {"error": failure_of(error)}
        cause = error if isinstance(error, OperationError) else error.__cause__
        if isinstance(cause, OperationError) and cause.key is not None:
            end["cause"] = cause.key
            if self._failed_at.get(cause.key) == self._opened:
                end["isUnhandled"] = True
            if self._received_at.get(cause.key) == self._opened:
                received = list(self._received_at)
                end["handled"] = received[: received.index(cause.key)]
        else:
            show_error(f"the run {self.begin['run']} raised", error)
        self._on_ended(end, f'raised "{end["error"]["message"]}"')

    def fail(self, name: str, message: str) -> None:
        """Ends the run with an error that the function cannot catch, since a replay might not meet it."""
        self._end({"error": {"name": name, "message": message}})

    def drop(self, reason: str) -> None:
        with self._lock:
            if self.is_over:
                return
            self.is_over = True
            self._end_patience()
            for working in self._tries.values():
                working.abort(reason)
            self.on_dropped()

    def _try(self, step: Step, counts: tuple[int, int, int]) -> None:
        def on_end(is_retried: bool) -> None:
            del self._tries[step.key]
            if is_retried:
                self._turn()
            else:
                self._reported.add(step.key)

        self._tries[step.key] = StepTry(step, counts, self._there, self._lock, on_end)
        self._tries[step.key].begin()

    def _turn(self) -> None:
        """If the function waits, it gets the next outcome, or the node learns that there is nothing to do."""
        if self.is_over or self._is_busy:
            return
        if not self._outcomes:
            if self._pending and not self._tries and not self._reported:
                self._send("idle", seen=self._seen)
            return
        key = self._outcomes[0]["key"]
        pending = self._pending.pop(key, None)
        if pending is None:
            if self._cancel_patience is None:
                self._cancel_patience = self._there.later(self.patience_ms, lambda: self._on_overdue(key))
            return
        self._end_patience()
        self._reported.discard(key)
        if "error" in self._outcomes[0]:
            self._failed_at[key] = self._opened
            if key in self._awaited:
                self._received_at[key] = self._opened
        self._is_busy = True
        pending.settle(self._outcomes.popleft())

    def _end_patience(self) -> None:
        if self._cancel_patience is not None:
            self._cancel_patience()
            self._cancel_patience = None

    def _on_overdue(self, key: str) -> None:
        with self._lock:
            if self._outcomes and self._outcomes[0]["key"] == key:
                awaited = next((_name_of(each.operation) for each in self._pending.values()), "something else")
                self._on_mismatch(key, f"waited for {awaited}")

    def _on_ended(self, end: Message, how: str) -> None:
        with self._lock:
            following = str(self._opened + 1)
            if following in self._known:
                self._on_mismatch(following, how)
            else:
                self._end(end)

    def _on_mismatch(self, key: str, instead: str) -> None:
        known = _name_of(self._known[key]) if key in self._known else "another one"
        self.fail(
            "ReplayMismatch",
            f"The function took another way than its journal: operation {key} was {known}, and now the function "
            f"{instead}. Move clocks, random numbers and I/O into steps, and start a new run.",
        )

    def _end(self, end: Message) -> None:
        with self._lock:
            if not self.is_over:
                self.drop("The run has ended.")
                self._send("end", **end)

    def _send(self, kind: str, **fields: Any) -> None:
        self._there.send({"type": kind, "execution": self.begin["execution"], **fields})
