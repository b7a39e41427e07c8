"""One call of a run's function against its journal."""

from __future__ import annotations

import builtins
import threading
from collections import deque
from contextvars import copy_context
from typing import Any, Callable

from ..errors import Cancelled, FinalError, OperationError
from ..run import StepWork
from ..values import json_of
from .event_waits import EventWaits
from .failures import failure_of
from .pending import Message, Pending, error_of
from .step_try import Step, StepTry
from .surroundings import Surroundings, current_step, show_error

UNWINDINGS_MAX = 1_000
"""A function that has caught `Dropped` this often would do so for ever, and is left waiting instead."""


class Dropped(BaseException):
    """Unwinds the branches that are left when a run has ended. `except Exception` lets it pass."""


def _name_of(kind: str, name: str) -> str:
    return f'the {kind} "{name}"' if name else f"a {kind}"


def _operation_error_in(error: BaseException | None) -> OperationError | None:
    cause = error if error is None or isinstance(error, OperationError) else error.__cause__
    return cause if isinstance(cause, OperationError) and cause.key is not None else None


def _ungrouped(error: BaseException) -> BaseException:
    """A `TaskGroup` wraps the errors of operations. The first failure among them is what a retry has to repeat."""
    if not isinstance(error, getattr(builtins, "BaseExceptionGroup", ())):
        return error
    parts = [_ungrouped(part) for part in error.exceptions]  # type: ignore[attr-defined]
    failures = [part for part in parts if not isinstance(part, Cancelled)]
    return (failures or parts)[0] if all(map(_operation_error_in, failures)) else error


class Replay:
    """Operations get their keys in the order in which the function asks for them.

    That order depends on the order of the outcomes, so they are passed on as the journal has them, each after the
    function has done all that follows from the one before and `on_paused` has said so. A first execution is a replay
    of an empty journal. Any thread may call the methods.
    """

    def __init__(self, begin: Message, there: Surroundings) -> None:
        self.begin = begin
        self.is_over = False
        self.has_ended = False
        """Whether the execution is over because its function has ended the run. Otherwise no more of its code may run."""
        self.on_dropped: Callable[[], None] = lambda: None
        self.unnoticed_errors: Callable[[], list[BaseException]] = list
        """What the function's tasks have raised without any code looking at it."""
        self.patience_ms = 0
        """How long the function may await something of its own before it asks for the operation that is next."""
        self._there = there
        self._labelled = 0
        self._lock = threading.RLock()
        self._known = {operation["key"]: operation for operation in begin["operations"]}
        self._pending: dict[str, Pending] = {}
        """By the keys of the operations that have no outcome yet."""
        self._waits = EventWaits(self._resume)
        self._withdrawable: dict[str, Pending] = {}
        """The pending events and timers that are open at the node."""
        self._tries: dict[str, StepTry] = {}
        self._reported: set[str] = set()
        """The steps that have reported their end and wait for their outcome."""
        self._outcomes: deque[Message] = deque()
        self._opened = 0
        """The operations that the function has asked for by `run`. They have the keys from 1."""
        self._timers = 0
        self._asked = 0
        """All operations, with timers and resumed waits."""
        self._unawaited: dict[str, Message] = {}
        """The outcomes of failed work that no code has awaited."""
        self._interruption: str | None = begin.get("cancelReason")
        """The reason of the cancellation, until the first outcome that raises it arrives."""
        self._cancelled: set[str] | None = None
        """Set when the function first gets `Cancelled`: the operations that have yet to raise it."""
        self._ending: tuple[Message, str] | None = None
        """How the function has ended, while the run waits for its open work."""
        self._failed_at: dict[str, int] = {}
        """By key: how many operations the function had asked for when the failure came."""
        self._received_at: dict[str, int] = {}
        """The same for the moment from which the failure can steer the function: it has come, and code waits for it."""
        self._awaited: set[str] = set()
        self._seen = 0
        self._is_busy = True
        self._busy_rounds = 0
        self._stuck_rounds = 0
        self._cancel_patience: Callable[[], None] | None = None

    def ask(self, operation: Message, work: StepWork | None, pending: Pending) -> None:
        """Opens the next operation, or finds it in the journal, and gives `pending` its key."""
        kind, name = pending.kind, pending.name
        if current_step.get() is not None:
            raise FinalError(
                f"The run asks for {_name_of(kind, name)} inside a step, which a replay skips. Move it out of the step."
            )
        with self._lock:
            self._opened += 1
            key = pending.key = str(self._opened)
            known = self._known.get(key)
            if known is not None and (known["kind"], known["name"]) != (kind, name):
                self._on_mismatch(key, f"asked for {_name_of(kind, name)}")
            if self.is_over:
                raise Dropped
            execution, prefix = self.begin["execution"], self.begin["keyPrefix"]
            pending.step = work and Step(execution, key, kind, name, prefix + key, work, copy_context())
            self._is_busy = True
            if kind == "event":
                self._waits.add(pending)
            self._open(key, operation, pending)
            if pending.step is not None and known is None:
                self._try(pending.step, (1, 0, 0))

    def ask_timer(self, operation: Message, pending: Pending) -> bool:
        """Opens a sleep for a timer of asyncio. Its key is `0.<n>`, so the other keys are as in earlier releases.

        Returns false if the journal goes on without the timer: an earlier release has used a real one here.
        """
        with self._lock:
            self._timers += 1
            key = pending.key = f"0.{self._timers}"
            if key not in self._known and str(self._opened + 1) in self._known:
                return False
            if not self.is_over:
                self._is_busy = True
                self._awaited.add(key)
                self._open(key, operation, pending)
            return True

    def label(self, name: str, value: str) -> None:
        """The function's own calls are numbered, so that the node knows those which a replay repeats."""
        with self._lock:
            if self.is_over:
                return
            if current_step.get() is not None:
                return self._send("label", name=name, value=value)
            self._labelled += 1
            self._send("label", name=name, value=value, number=self._labelled)

    def _resume(self, wait: Pending, key: str, earlier: str) -> None:
        self._awaited.add(key)
        self._open(key, {"kind": "event", "name": wait.name, "resumes": earlier}, wait)

    def _open(self, key: str, operation: Message, pending: Pending) -> None:
        known = self._known.get(key)
        self._asked += 1
        self._pending[key] = pending
        if known is not None and known["isClosed"]:
            return
        if pending.kind == "event" or pending.is_timer:
            self._withdrawable[key] = pending
        if known is None or pending.step is not None:
            self._send("open", key=key, operation=operation)

    def on_awaited(self, key: str) -> None:
        """The function waits for the operation, or looks at its outcome."""
        with self._lock:
            self._awaited.add(key)
            self._unawaited.pop(key, None)
            if key in self._failed_at:
                self._received_at.setdefault(key, self._asked)

    def on_revived(self) -> None:
        """The function awaits a task again that had lost a race."""
        with self._lock:
            self._waits.revive()

    def on_paused(self) -> None:
        """Every part of the function waits."""
        with self._lock:
            self._is_busy = False
            self._busy_rounds = self._stuck_rounds = 0
            self._turn()

    def on_outcome(self, outcome: Message) -> None:
        with self._lock:
            self._seen += 1
            if "cancelled" in outcome:
                self._interruption = None
            self._outcomes.append(outcome)
            self._turn()

    def on_interrupt(self, reason: str) -> None:
        with self._lock:
            self._seen += 1
            self._interruption = reason
            for key in list(self._tries):
                if self._pending[key].kind == "step":
                    self._tries[key].interrupt(reason)
                else:
                    self._tries.pop(key).abort(reason)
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

    def count_stuck_round(self) -> int:
        """The same for a function that waits for something other than its operations, or is at work."""
        with self._lock:
            is_stuck = self._is_busy or not self._pending or self._cancel_patience is not None
            self._stuck_rounds = self._stuck_rounds + 1 if is_stuck and not self.is_over else 0
            return self._stuck_rounds

    def on_returned(self, result: object) -> None:
        try:
            value = json_of(result, "The result of the run")
        except FinalError as error:
            self.on_raised(error)
        else:
            self._on_ended({"value": value}, "returned")

    def on_raised(self, error: BaseException) -> None:
        error = _ungrouped(error)
        with self._lock:
            if self.is_over:
                return
            end, is_cancelled = self._end_of(error), self._cancelled is not None
        if "cause" not in end and not isinstance(error, Cancelled):
            show_error(f"the run {self.begin['run']} raised", error)
        # A retry lets the open operations of a failed run go on. Those of a cancelled run may be its clean-up.
        (self._on_ended if is_cancelled else self._finish)(end, f'raised "{end["error"]["message"]}"')

    def _end_of(self, error: BaseException) -> Message:
        end: Message = {"error": failure_of(error)}
        cause = _operation_error_in(error)
        if cause is not None and cause.key is not None:
            end["cause"] = cause.key
            if self._failed_at.get(cause.key) == self._asked:
                end["isUnhandled"] = True
            if self._received_at.get(cause.key) == self._asked:
                received = list(self._received_at)
                end["handled"] = received[: received.index(cause.key)]
        return end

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
            # An abandoned function keeps this object.
            self._outcomes.clear()

    def _try(self, step: Step, counts: tuple[int, int, int]) -> None:
        def on_end(is_retried: bool) -> None:
            del self._tries[step.key]
            if is_retried or self._interruption is not None:
                self._turn()
            else:
                self._reported.add(step.key)

        if self._interruption is not None and step.kind == "stream":
            return
        working = self._tries[step.key] = StepTry(step, counts, self._there, self._lock, on_end)
        if self._interruption is not None:
            working.interrupt(self._interruption)
        working.begin()

    def _turn(self) -> None:
        """If the function waits, it gets an event or the next outcome, or the node learns that there is nothing to do."""
        while not self.is_over and not self._is_busy:
            if self._ending is not None and not self._has_open_work():
                return self._finish(*self._ending)
            taken = self._waits.take()
            if taken is not None:
                return self._settle(*taken)
            if not self._outcomes:
                return self._rest()
            key = self._outcomes[0]["key"]
            if key not in self._pending:
                if self._cancel_patience is None:
                    self._cancel_patience = self._there.later(self.patience_ms, lambda: self._on_overdue(key))
                return
            self._take(key, self._outcomes.popleft())

    def _take(self, key: str, outcome: Message) -> None:
        if "cancelled" in outcome and self._cancelled is None:
            self._cancelled = set(self._pending)
        if self._cancelled is not None:
            self._cancelled.discard(key)
        pending = self._pending.pop(key)
        self._end_patience()
        self._reported.discard(key)
        self._withdrawable.pop(key, None)
        if outcome.get("isShared") or outcome.get("isWithdrawn"):
            return self._waits.on_closed(pending, outcome)
        if pending.kind == "event" and not self._waits.remove(pending):
            return
        if "error" in outcome:
            self._failed_at[key] = self._asked
            if key in self._awaited:
                self._received_at[key] = self._asked
            elif pending.is_work:
                self._unawaited[key] = outcome
        self._settle(pending, outcome)

    def _settle(self, pending: Pending, outcome: Message) -> None:
        self._is_busy = True
        pending.settle(outcome)

    def _rest(self) -> None:
        if self._tries or not self._pending:
            return
        if self._interruption is not None:
            # The losers of races would swallow the cancellation.
            if all(pending.is_lost() for pending in self._pending.values()):
                return
        elif self._reported:
            return
        else:
            for key, pending in list(self._withdrawable.items()):
                if pending.is_lost() if pending.is_timer else not self._waits.needs_event(pending):
                    del self._withdrawable[key]
                    self._send("withdraw", key=key)
        self._send("idle", seen=self._seen)

    def _has_open_work(self) -> bool:
        """Whether the run waits although its function has ended. The losers of races are given up on purpose."""
        if self._cancelled is None:
            return any(pending.is_work and not pending.is_lost() for pending in self._pending.values())
        # `run.all` and `gather` raise the first `Cancelled` while their other branches still clean up.
        return bool(self._cancelled) or any(
            pending.is_work or (pending.kind == "sleep" and key in self._awaited and not pending.is_lost())
            for key, pending in self._pending.items()
        )

    def _end_patience(self) -> None:
        if self._cancel_patience is not None:
            self._cancel_patience()
            self._cancel_patience = None

    def _on_overdue(self, key: str) -> None:
        with self._lock:
            if self._outcomes and self._outcomes[0]["key"] == key:
                awaited = next((_name_of(each.kind, each.name) for each in self._pending.values()), "something else")
                self._on_mismatch(key, f"waited for {awaited}")

    def _on_ended(self, end: Message, how: str) -> None:
        """The function's thread or task pauses next, and `_turn` goes on from there."""
        with self._lock:
            self._ending = (end, how)

    def _finish(self, end: Message, how: str) -> None:
        with self._lock:
            following = str(self._opened + 1)
            if following in self._known:
                return self._on_mismatch(following, how)
            self.has_ended = not self.is_over
            self._end(end if "error" in end else self._unhandled_end() or end)

    def _unhandled_end(self) -> Message | None:
        """The end of a run whose function has returned without awaiting a failure."""
        for error in [*map(error_of, self._unawaited.values()), *self.unnoticed_errors()]:
            cause = _operation_error_in(error)
            if error is not None and cause is not None and cause.key is not None:
                self.on_awaited(cause.key)
                end = self._end_of(error)
                end["error"]["message"] += " (The function did not await this failure.)"
                return end
        return None

    def _on_mismatch(self, key: str, instead: str) -> None:
        known = _name_of(self._known[key]["kind"], self._known[key]["name"]) if key in self._known else "another one"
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
