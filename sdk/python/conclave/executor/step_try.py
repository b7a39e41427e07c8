"""One try of a step."""

from __future__ import annotations

import time
from collections.abc import AsyncIterable, Awaitable
from contextlib import AbstractContextManager
from contextvars import Context
from typing import Any, Callable, NamedTuple

from ..errors import FinalError
from ..run import Signal, StepContext, StepWork
from ..values import VALUE_BYTES_MAX, json_of
from .failures import failure_of, next_try
from .surroundings import Surroundings, current_step, positional_parameters, show_error, start_thread

_PIECE_LENGTH_MAX = 4_096
_GRACE_MS = 5_000
"""After a cancellation, a step that ignores its signal has this long to finish."""


class Step(NamedTuple):
    execution: int
    key: str
    kind: str
    name: str
    idempotency_key: str
    given: StepWork
    context: Context
    """The context variables of the function when it asked for the step."""


class StepTry:
    """The work begins in a thread of its own; what it returns to be awaited goes on in the shared event loop.

    The try reports its end once, unless it is aborted before. `lock` is that of the replay, and is held for `on_end`.
    """

    def __init__(
        self,
        step: Step,
        counts: tuple[int, int, int],
        there: Surroundings,
        lock: AbstractContextManager[Any],
        on_end: Callable[[bool], None],
    ) -> None:
        self._step = step
        self._tries, self._failures, self._earlier_tries = counts
        self._there = there
        self._lock = lock
        self._on_end = on_end
        self._signal = Signal()
        self._is_over = False
        self._pieces: list[str] = []
        self._length = 0
        self._cancel_task: Callable[[], object] = lambda: None
        self._cancel_grace: Callable[[], None] | None = None
        self._cancel_timeout = there.later(step.given.timeout_ms, self._time_out)

    def begin(self) -> None:
        try:
            start_thread(lambda: self._step.context.copy().run(self._work))
        except RuntimeError as error:
            self._fail(error)

    def interrupt(self, reason: str) -> None:
        """Sets the signal. The try still reports its end, so that no clean-up begins while it works."""
        self._cancel_grace = self._there.later(_GRACE_MS, lambda: self._give_up(reason))
        self._signal.reason = reason
        self._signal.set()

    def abort(self, reason: str) -> None:
        with self._lock:
            self._end()
            self._signal.reason = reason
            self._signal.set()
            self._cancel_task()

    def _work(self) -> None:
        step, work = self._step, self._step.given.work
        header = f"{step.execution}/{step.key}/{self._tries}"
        current_step.set(header)
        base_url, agent_key = self._there.gateway
        context = StepContext(step.idempotency_key, self._tries, self._signal, base_url, f"{agent_key}.{header}")
        try:
            # A parameter with a default, as in `lambda topic=topic: …`, does not ask for the context.
            needs_context = positional_parameters(work)[0] > 0
            result = work(context) if needs_context else work()
            if isinstance(result, Awaitable) or (step.kind == "stream" and isinstance(result, AsyncIterable)):
                self._hand_to_loop(result)
            else:
                self._finish(result)
        except BaseException as error:
            self._fail(error)

    def _hand_to_loop(self, result: Any) -> None:
        from .event_loop import start_task

        with self._lock:
            self._cancel_task = start_task(self._await(result))
            if self._is_over:
                self._cancel_task()

    async def _await(self, result: Any) -> None:
        try:
            if isinstance(result, Awaitable):
                result = await result
            if self._step.kind == "stream" and isinstance(result, AsyncIterable):
                async for piece in result:
                    if not self._pass_on(piece):
                        break
                result = ()
            self._finish(result)
        except BaseException as error:
            self._fail(error)

    def _finish(self, result: Any) -> None:
        if self._step.kind == "stream":
            for piece in [result] if isinstance(result, str) else result:
                if not self._pass_on(piece):
                    break
            result = "".join(self._pieces)
        value = json_of(result, f'The result of "{self._step.name}"')
        with self._lock:
            if self._end():
                self._send("done", value=value)
                self._on_end(False)

    def _pass_on(self, piece: object) -> bool:
        """Returns false if the try is over."""
        name = self._step.name
        if not isinstance(piece, str):
            raise FinalError(f'The stream "{name}" has a piece of the type {type(piece).__name__}. Yield strings.')
        self._length += len(piece)
        if self._length > VALUE_BYTES_MAX:
            raise FinalError(f'The stream "{name}" is longer than {VALUE_BYTES_MAX} bytes.')
        with self._lock:
            if self._is_over:
                return False
            if piece:
                self._pieces.append(piece)
            for at in range(0, len(piece), _PIECE_LENGTH_MAX):
                self._send("piece", text=piece[at : at + _PIECE_LENGTH_MAX])
        return True

    def _time_out(self) -> None:
        message = f'The step "{self._step.name}" took longer than its timeout of {self._step.given.timeout_ms} ms.'
        self._give_up(message)

    def _give_up(self, message: str) -> None:
        with self._lock:
            if not self._is_over:
                self._fail(TimeoutError(message))
                self.abort(message)

    def _fail(self, error: BaseException) -> None:
        tries = self._tries - self._earlier_tries
        again = next_try(error, tries, self._failures, self._step.given.retries, time.time() * 1_000)
        failure = failure_of(error)
        if not self._is_over and self._cancel_grace is None and (again is None or again["counts"]):
            show_error(f'try {self._tries} of the step "{self._step.name}" raised', error)
        with self._lock:
            if self._end():
                self._send("threw", error=failure, **({} if again is None else {"again": again}))
                self._on_end(again is not None)

    def _send(self, kind: str, **fields: Any) -> None:
        self._there.send({"type": kind, "execution": self._step.execution, "key": self._step.key, **fields})

    def _end(self) -> bool:
        """Returns false if the try was over already."""
        was_over, self._is_over = self._is_over, True
        self._cancel_timeout()
        if self._cancel_grace is not None:
            self._cancel_grace()
        return not was_over
