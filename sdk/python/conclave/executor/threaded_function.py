"""Calls a plain `def` flow."""

from __future__ import annotations

import threading
from collections import deque
from contextvars import Context, copy_context
from functools import partial
from queue import SimpleQueue
from typing import Any, Callable

from ..errors import FinalError
from ..run import StepWork
from . import abandoned
from .pending import Message, Pending, value_of
from .replay import UNWINDINGS_MAX, Dropped, Replay
from .surroundings import current_step, start_thread


class ThreadedFunction:
    """The function and each branch of `run.all` have a thread, and only one of those runs at a time.

    A thread runs until it waits, and then the next one that is ready goes on. The order thus follows from the journal
    alone, even if branches share variables. The work of steps runs beside these threads.
    """

    def __init__(self, replay: Replay) -> None:
        self._replay = replay
        self._inboxes: dict[int, SimpleQueue[Any]] = {}
        """By thread: what wakes it."""
        self._ready: deque[Callable[[], None]] = deque()
        self._own = threading.local()
        replay.on_dropped = self._on_dropped

    def start(self, body: Callable[[], Any]) -> None:
        def call() -> None:
            try:
                self._replay.on_returned(body())
            except BaseException as error:
                self._replay.on_raised(error)

        self._spawn(call, Context())

    def perform(self, operation: Message, work: StepWork | None, read: Callable[[Any], Any]) -> Any:
        # Inside a step, `ask` has the better explanation.
        inbox = self._own_inbox() if current_step.get() is None else SimpleQueue()
        pending = Pending(operation, inbox.put, lambda: False)
        try:
            self._replay.ask(operation, work, pending)
        except Dropped:
            self._unwind()
        self._replay.on_awaited(pending.key)
        return read(value_of(self._wait(inbox)))

    def all(self, branches: list[Any], parallel: int) -> list[Any]:
        if not all(map(callable, branches)):
            raise TypeError(
                "run.all() takes functions, as in run.all(lambda topic: run.call(researcher, topic), topics)."
            )
        if not branches:
            return []
        if current_step.get() is not None:
            return _all_inside_step(branches, parallel)
        inbox = self._own_inbox()
        results: dict[int, Any] = {}
        errors: list[BaseException] = []
        waiting = deque(enumerate(branches))

        def take_branches() -> None:
            while waiting and not errors:
                at, branch = waiting.popleft()
                try:
                    results[at] = branch()
                except BaseException as error:
                    errors.append(error)
                    if len(errors) > 1:
                        return
                else:
                    if len(results) < len(branches):
                        continue
                self._ready.append(partial(inbox.put, None))

        for _ in range(min(parallel, len(branches))):
            self._ready.append(partial(self._spawn, take_branches, copy_context()))
        self._wait(inbox)
        if errors:
            raise errors[0]
        return [results[at] for at in range(len(branches))]

    def _own_inbox(self) -> SimpleQueue[Any]:
        inbox = self._inboxes.get(threading.get_ident())
        if inbox is None:
            raise FinalError(
                "The run is used from a thread of its own, whose order a replay cannot repeat. Use run.all."
            )
        return inbox

    def _spawn(self, work: Callable[[], None], context: Context) -> None:
        def live() -> None:
            self._inboxes[threading.get_ident()] = SimpleQueue()
            if not self._replay.is_over:
                context.run(work)
            del self._inboxes[threading.get_ident()]
            self._pass_on()

        try:
            start_thread(live)
        except RuntimeError:
            message = "The executor can start no more threads. Lower parallel= of the flow or of run.all."
            self._replay.fail("LimitExceeded", message)

    def _pass_on(self) -> None:
        if self._replay.is_over:
            return
        if self._ready:
            self._ready.popleft()()
        else:
            self._replay.on_paused()

    def _wait(self, inbox: SimpleQueue[Any]) -> Any:
        self._pass_on()
        woken_by = None if self._replay.is_over else inbox.get()
        if self._replay.is_over:
            self._unwind()
        return woken_by

    def _unwind(self) -> None:
        self._own.unwindings = getattr(self._own, "unwindings", 0) + 1
        if not self._replay.has_ended or self._own.unwindings > UNWINDINGS_MAX:
            threading.Event().wait()
        raise Dropped from None

    def _on_dropped(self) -> None:
        inboxes = self._inboxes.copy().values()
        if not self._replay.has_ended:
            return abandoned.keep(*inboxes)
        for inbox in inboxes:
            inbox.put(None)


def _all_inside_step(branches: list[Any], parallel: int) -> list[Any]:
    """Nothing inside a step is replayed, so its branches need no order."""
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor(parallel) as pool:
        return list(pool.map(Context.run, [copy_context() for _ in branches], branches))
