"""The tasks of an `async def` flow."""

from __future__ import annotations

import asyncio
from typing import Any, Callable

from .surroundings import current_step


class FunctionTask(asyncio.Task):  # type: ignore[type-arg]
    """A task that knows who waits for it.

    `asyncio.wait` and `asyncio.shield` remove their callback from a task that they no longer wait for. Such a task is
    **lost** until it is awaited again, and so is a task that only lost ones wait for.
    """

    def __init__(self, work: Any, number: int, on_revived: Callable[[], None], **options: Any) -> None:
        self.is_noticed = False
        """Whether code has waited for the task or looked at it. Until then its failure cannot steer the function."""
        self.on_noticed: Callable[[], None] = lambda: None
        self._number = number
        self._on_revived = on_revived
        self._waiters: list[tuple[Any, object]] = []
        """The callbacks, each with the task that has added it."""
        self._was_left = False
        super().__init__(work, **options)

    def __hash__(self) -> int:
        # `asyncio.wait` returns sets, whose order has to be the same in each replay.
        return self._number

    def is_lost(self, path: tuple[object, ...] = ()) -> bool:
        if not self._waiters:
            return self._was_left
        if self in path:
            return True
        waiters = (waiter for _, waiter in self._waiters)
        return all(isinstance(each, FunctionTask) and not each.is_over() and each.is_lost((*path, self)) for each in waiters)

    def is_over(self) -> bool:
        return super().done()

    def unnoticed_error(self) -> BaseException | None:
        error = super().exception() if super().done() and not self.cancelled() else None
        return None if self.is_noticed else error

    def on_over(self, callback: Callable[[Any], None]) -> None:
        super().add_done_callback(callback)

    def _notice(self) -> None:
        # A library in a step may look at all tasks of the shared loop, which steers no function.
        if current_step.get() is None:
            self.is_noticed = True
            self.on_noticed()

    def __await__(self) -> Any:
        self._notice()
        return super().__await__()

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        self._notice()
        was_lost = self.is_lost()
        self._waiters = [*self._waiters, (callback, asyncio.current_task(self.get_loop()))]
        super().add_done_callback(callback, **options)
        if was_lost:
            self._on_revived()

    def remove_done_callback(self, callback: Any, /) -> int:
        self._waiters = [waiter for waiter in self._waiters if waiter[0] != callback]
        self._was_left = True
        return super().remove_done_callback(callback)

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
