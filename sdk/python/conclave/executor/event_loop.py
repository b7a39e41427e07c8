"""An executor has one event loop, since a client such as `AsyncOpenAI` is made once and belongs to one loop."""

from __future__ import annotations

import asyncio
import threading
from contextvars import ContextVar, copy_context
from typing import Any, Callable, Coroutine

from .surroundings import current_step, show_error, start_thread


class Activity:
    """Counts the callbacks that are scheduled for the tasks of one function."""

    count = 0


current_activity: ContextVar[Activity | None] = ContextVar("conclave_activity", default=None)


class _CountingLoop(asyncio.SelectorEventLoop):
    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        variables = copy_context() if context is None else context
        activity = variables.get(current_activity)
        if activity is not None and variables.get(current_step) is None:
            activity.count += 1
        return super().call_soon(callback, *args, context=variables)


loop = _CountingLoop()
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
