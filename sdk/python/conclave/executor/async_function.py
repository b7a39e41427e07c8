"""Calls an `async def` flow."""

from __future__ import annotations

import asyncio
import warnings
from contextvars import Context
from typing import Any, Awaitable, Callable

from ..errors import FinalError
from ..run import StepWork
from .event_loop import Activity, current_activity, loop
from .replay import UNWINDINGS_MAX, Dropped, Message, Replay, value_of
from .surroundings import current_step

_PATIENCE_MS = 10_000

# An operation has begun whether it is awaited or not, and a dropped function awaits nothing more.
warnings.filterwarnings("ignore", "coroutine '_operation' was never awaited")


async def _operation(outcome: Awaitable[Message], read: Callable[[Any], Any], on_awaited: Callable[[], None]) -> Any:
    task = asyncio.current_task()
    if isinstance(task, _OperationTask):
        task.tell_when_awaited(on_awaited)
    else:
        on_awaited()
    return read(value_of(await outcome))


class _OperationTask(asyncio.Task):  # type: ignore[type-arg]
    """A task that is one operation. Its failure cannot steer the function until code waits for the task or looks at it."""

    _is_awaited = False
    _on_awaited: Callable[[], None] | None = None

    def tell_when_awaited(self, on_awaited: Callable[[], None]) -> None:
        self._on_awaited = on_awaited
        if self._is_awaited:
            on_awaited()

    def _notice(self) -> None:
        # A library in a step may look at all tasks of the shared loop, which steers no function.
        if current_step.get() is not None:
            return
        self._is_awaited = True
        if self._on_awaited is not None:
            self._on_awaited()

    def __await__(self) -> Any:
        self._notice()
        return super().__await__()

    def add_done_callback(self, *args: Any, **options: Any) -> None:
        self._notice()
        super().add_done_callback(*args, **options)

    def cancel(self, *args: Any, **options: Any) -> bool:
        self._notice()
        return super().cancel(*args, **options)

    def done(self) -> bool:
        self._notice()
        return super().done()

    def exception(self) -> BaseException | None:
        self._notice()
        return super().exception()

    def result(self) -> Any:
        self._notice()
        return super().result()


def _create_task(event_loop: Any, work: Any, **options: Any) -> asyncio.Task[Any]:
    is_operation = getattr(work, "cr_code", None) is _operation.__code__
    return (_OperationTask if is_operation else asyncio.Task)(work, loop=event_loop, **options)


loop.set_task_factory(_create_task)


class AsyncFunction:
    """The function's tasks run in the shared event loop.

    The loop runs callbacks in their order. So the function has paused when a callback of this class comes up and the
    function's tasks have scheduled none behind it.
    """

    def __init__(self, replay: Replay) -> None:
        self._replay = replay
        self._activity = Activity()
        self._futures: set[asyncio.Future[Any]] = set()
        """The function's task, and the operations that have no outcome yet."""
        self._is_watching = False
        self._unwindings = 0
        replay.patience_ms = _PATIENCE_MS
        replay.on_dropped = lambda: self._in_loop(self._cancel)

    def start(self, body: Callable[[], Any]) -> None:
        async def call() -> None:
            try:
                self._replay.on_returned(None if self._replay.is_over else await body())
            except BaseException as error:
                self._replay.on_raised(error)

        def begin() -> None:
            current_activity.set(self._activity)
            self._futures.add(loop.create_task(call()))
            self._watch()

        self._in_loop(begin)

    def perform(self, operation: Message, work: StepWork | None, read: Callable[[Any], Any]) -> Any:
        if current_step.get() is None and not _is_in_loop():
            raise FinalError(
                "The run is used from a thread of its own, whose order a replay cannot repeat. Use run.all."
            )
        future = loop.create_future()
        try:
            key = self._replay.ask(operation, work, lambda outcome: self._in_loop(self._settle, future, outcome))
        except Dropped:
            self._unwindings += 1
            if self._unwindings <= UNWINDINGS_MAX:
                future.cancel()
            return _operation(future, read, lambda: None)
        self._futures.add(future)
        self._watch()
        return _operation(future, read, lambda: self._replay.on_awaited(key))

    async def all(self, branches: list[Any], parallel: int) -> list[Any]:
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
        self._futures.discard(future)
        # The function may have cancelled its wait.
        if not future.done():
            future.set_result(outcome)
        self._watch()

    def _watch(self) -> None:
        if not self._is_watching:
            self._is_watching = True
            loop.call_soon(self._look, self._activity.count, context=Context())

    def _look(self, count_before: int) -> None:
        self._is_watching = False
        if self._activity.count == count_before:
            self._replay.on_paused()
        else:
            self._watch()

    def _cancel(self) -> None:
        for future in self._futures:
            future.cancel()


def _is_in_loop() -> bool:
    try:
        return asyncio.get_running_loop() is loop
    except RuntimeError:
        return False
