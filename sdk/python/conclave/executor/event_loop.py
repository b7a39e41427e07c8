"""An executor has one event loop, since a client such as `AsyncOpenAI` is made once and belongs to one loop."""

from __future__ import annotations

import asyncio
import threading
from contextvars import Context, ContextVar, copy_context
from typing import Any, Callable, Coroutine, Protocol

from .attribution import detach_worker_tasks
from .surroundings import current_step, show_error, start_thread


class LoopUser(Protocol):
    """An `async def` flow, which owns the tasks and timers that its code makes outside of steps."""

    activity: int
    """Counts the callbacks that are scheduled for its tasks."""

    def create_task(self, work: Any, **options: Any) -> asyncio.Task[Any]: ...
    def keep_timer(self, timer: asyncio.TimerHandle, callback: Any, args: Any, context: Context) -> bool:
        """Returns false if the timer is to be an ordinary one."""


current_function: ContextVar[LoopUser | None] = ContextVar("conclave_function", default=None)


def _function_in(variables: Context) -> LoopUser | None:
    return variables.get(current_function) if variables.get(current_step) is None else None


class _FlowLoop(asyncio.SelectorEventLoop):
    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        variables = copy_context() if context is None else context
        function = _function_in(variables)
        if function is not None:
            function.activity += 1
        return super().call_soon(callback, *args, context=variables)

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:  # type: ignore[override]
        variables = copy_context() if context is None else context
        function = _function_in(variables)
        if function is not None:
            timer = asyncio.TimerHandle(when, callback, args, self, variables)
            if function.keep_timer(timer, callback, args, variables):
                return timer
        return super().call_at(when, callback, *args, context=variables)


def _create_task(event_loop: Any, work: Any, **options: Any) -> asyncio.Task[Any]:
    function = _function_in(copy_context())
    return (asyncio.Task if function is None else function.create_task)(work, loop=event_loop, **options)


detach_worker_tasks()
loop = _FlowLoop()
loop.set_task_factory(_create_task)
_has_turned = threading.Event()
_blocked_rounds = 0


def _run() -> None:
    asyncio.set_event_loop(loop)
    while True:
        try:
            loop.run_forever()
        except (SystemExit, KeyboardInterrupt) as error:
            # asyncio lets these end the loop, which all runs share.
            show_error("a task raised", error)


def start_task(work: Coroutine[Any, Any, None]) -> Callable[[], object]:
    """Runs a coroutine with the context variables of the calling thread. Returns the function that cancels it."""
    return asyncio.run_coroutine_threadsafe(work, loop).cancel


def count_blocked_round() -> int:
    """Returns how many calls in a row have found that the loop has not turned since the call before."""
    global _blocked_rounds
    _blocked_rounds = 0 if _has_turned.is_set() else _blocked_rounds + 1
    _has_turned.clear()
    loop.call_soon_threadsafe(_has_turned.set)
    return _blocked_rounds


start_thread(_run)
