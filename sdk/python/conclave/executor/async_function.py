"""Calls an `async def` flow."""

from __future__ import annotations

import asyncio
import math
import warnings
from contextvars import Context
from typing import Any, Callable
from weakref import WeakKeyDictionary
from zlib import crc32

from ..errors import FinalError
from ..run import StepWork
from . import abandoned
from .event_loop import current_function, loop
from .function_task import FunctionTask
from .pending import Message, Pending, error_of, value_of
from .replay import UNWINDINGS_MAX, Dropped, Replay
from .surroundings import current_step, show_error

_PATIENCE_MS = 10_000
_TIMER_MS_MAX = 2**50
"""`asyncio.sleep(math.inf)` is allowed."""

# An operation has begun whether it is awaited or not, and the run waits for it in any case.
warnings.filterwarnings("ignore", "coroutine '_Operation.outcome' was never awaited")


class _Operation:
    """What the function awaits, or makes a task of."""

    def __init__(self, on_awaited: Callable[[], None]) -> None:
        self.future: asyncio.Future[Message] = loop.create_future()
        self.on_awaited = on_awaited
        self.task: object = None
        """The task that awaits the operation."""
        self.is_own_task = False
        """Whether that task does nothing else, so that the operation is awaited only when the task is."""

    def is_lost(self) -> bool:
        # A task that is cancelled before its first turn never gets to the future.
        task = self.task
        return self.future.cancelled() or (isinstance(task, FunctionTask) and (task.is_over() or task.is_lost()))

    async def outcome(self, read: Callable[[Any], Any]) -> Any:
        if not self.is_own_task:
            self.task = asyncio.current_task()
            self.on_awaited()
        return read(value_of(await self.future))


class AsyncFunction:
    """The function's tasks run in the shared event loop.

    The loop runs callbacks in their order. So the function has paused when a callback of this class comes up and the
    function's tasks have scheduled none behind it.
    """

    def __init__(self, replay: Replay) -> None:
        self.activity = 0
        self._replay = replay
        self._tasks: dict[FunctionTask, None] = {}
        """The tasks that are not over, or whose error no code has looked at. asyncio itself keeps no task alive."""
        self._task_number = crc32(replay.begin["run"].encode()) << 24
        """The same in each replay, and different between runs, whose tasks share a set in asyncio."""
        self._operations: WeakKeyDictionary[Any, _Operation] = WeakKeyDictionary()
        """By coroutine."""
        self._unstarted: dict[Any, None] = {}
        """The coroutines of `run.all` that nothing has awaited yet."""
        self._is_watching = False
        self._unwindings = 0
        replay.patience_ms = _PATIENCE_MS
        replay.on_dropped = self._on_dropped
        replay.unnoticed_errors = lambda: [error for task in list(self._tasks) if (error := task.unnoticed_error())]

    def start(self, body: Callable[[], Any]) -> None:
        async def call() -> None:
            try:
                result = None if self._replay.is_over else await body()
                for forgotten in [each for each in self._unstarted if each.cr_frame is not None]:
                    loop.create_task(forgotten)
                self._replay.on_returned(result)
            except BaseException as error:
                self._replay.on_raised(error)
            self._watch()

        def begin() -> None:
            current_function.set(self)
            loop.create_task(call())
            self._watch()

        self._in_loop(begin)

    def perform(self, operation: Message, work: StepWork | None, read: Callable[[Any], Any]) -> Any:
        if current_step.get() is None and not _is_in_loop():
            raise FinalError(
                "The run is used from a thread of its own, whose order a replay cannot repeat. Use run.all."
            )
        asked = _Operation(lambda: self._replay.on_awaited(pending.key))
        pending = Pending(operation, lambda outcome: self._in_loop(self._settle, asked.future, outcome), asked.is_lost)
        try:
            self._replay.ask(operation, work, pending)
        except Dropped:
            self._unwindings += 1
            if self._replay.has_ended and self._unwindings <= UNWINDINGS_MAX:
                asked.future.cancel()
        self._watch()
        coroutine = asked.outcome(read)
        self._operations[coroutine] = asked
        return coroutine

    def create_task(self, work: Any, **options: Any) -> asyncio.Task[Any]:
        self._task_number += 1
        task = FunctionTask(work, self._task_number, self._on_revived, **options)
        self._tasks[task] = None
        task.on_over(self._on_task_over)
        self._unstarted.pop(work, None)
        operation = self._operations.get(work)
        if operation is not None:
            operation.task, operation.is_own_task = task, True
            task.on_noticed = operation.on_awaited
        return task

    def keep_timer(self, timer: asyncio.TimerHandle, callback: Any, args: Any, context: Context) -> bool:
        """A timer, as in `asyncio.sleep`, `wait` and `wait_for`, is a sleep of the run: a replay has to repeat its order."""

        def fire(outcome: Message) -> None:
            if self._replay.is_over:
                return
            error, waiter = error_of(outcome), next(iter(args), None)
            if error is None and not timer.cancelled():
                loop.call_soon(callback, *args, context=context)
            elif error is not None and isinstance(waiter, asyncio.Future) and not timer.cancelled():
                # The timer would have woken this future. `asyncio.timeout` has none, and leaves the error to its body.
                if not isinstance(waiter, asyncio.Task) and not waiter.done():
                    waiter.set_exception(error)
            self._watch()

        after_ms = math.ceil(min(_TIMER_MS_MAX, max(0, timer.when() - loop.time()) * 1_000))
        sleep = {"kind": "sleep", "name": "", "timeoutMs": after_ms}
        self._watch()
        return self._replay.ask_timer(sleep, Pending(sleep, lambda outcome: self._in_loop(fire, outcome), timer.cancelled))

    def all(self, branches: list[Any], parallel: int) -> Any:
        async def start() -> list[Any]:
            self._unstarted.pop(coroutine, None)
            return await self._all(branches, parallel)

        coroutine = start()
        if current_step.get() is None:
            self._unstarted[coroutine] = None
        return coroutine

    async def _all(self, branches: list[Any], parallel: int) -> list[Any]:
        results: list[Any] = [None] * len(branches)
        waiting = list(enumerate(branches))[::-1]

        async def take_branches() -> None:
            try:
                while waiting:
                    at, branch = waiting.pop()
                    results[at] = await (branch() if callable(branch) else branch)
            finally:
                waiting.clear()

        await asyncio.gather(*(take_branches() for _ in range(min(parallel, len(branches)))))
        return results

    def _in_loop(self, callback: Callable[..., None], *args: Any) -> None:
        loop.call_soon_threadsafe(callback, *args, context=Context())

    def _settle(self, future: asyncio.Future[Message], outcome: Message) -> None:
        if self._replay.is_over:
            return
        # The function may have cancelled its wait.
        if not future.done():
            future.set_result(outcome)
        self._watch()

    def _watch(self) -> None:
        if not self._is_watching:
            self._is_watching = True
            loop.call_soon(self._look, self.activity, context=Context())

    def _look(self, count_before: int) -> None:
        self._is_watching = False
        if self.activity == count_before:
            self._replay.on_paused()
        else:
            self._watch()

    def _on_revived(self) -> None:
        self._replay.on_revived()
        self._watch()

    def _on_task_over(self, task: FunctionTask) -> None:
        if task.unnoticed_error() is None:
            del self._tasks[task]

    def _on_dropped(self) -> None:
        if self._replay.has_ended:
            self._in_loop(self._cancel_tasks)
        else:
            abandoned.keep(self)

    def _cancel_tasks(self) -> None:
        for task in list(self._tasks):
            error = task.unnoticed_error()
            if isinstance(error, Exception):
                show_error(f"a task of the run {self._replay.begin['run']} raised", error)
            task.cancel()


def _is_in_loop() -> bool:
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False
