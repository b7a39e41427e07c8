"""What the parts of an executor share: its output, its timers, and the step that a thread or a task works for."""

from __future__ import annotations

import json
import math
import os
import sys
import threading
import time
from contextvars import ContextVar
from functools import partial
from types import FunctionType
from typing import Any, BinaryIO, Callable, NoReturn

current_step: ContextVar[str | None] = ContextVar("conclave_step", default=None)
"""`<execution>/<key>/<try>` within the work of a step."""

_FRAMES_MAX = 6


def start_thread(work: Callable[[], object]) -> None:
    """Raises `RuntimeError` when the process can have no more threads."""
    threading.Thread(target=work, daemon=True).start()


def positional_parameters(function: Callable[..., Any]) -> tuple[int, float]:
    """How many positional arguments a function needs, and how many it takes."""
    if isinstance(function, FunctionType) and not hasattr(function, "__wrapped__"):
        code = function.__code__
        has_rest = code.co_flags & 0x04
        return code.co_argcount - len(function.__defaults__ or ()), math.inf if has_rest else code.co_argcount
    # Most programs never need this module, which takes long to import.
    import inspect

    try:
        parameters = inspect.signature(function).parameters.values()
    except (TypeError, ValueError):
        return 0, 0
    named = [each for each in parameters if each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD)]
    has_more = any(each.kind == each.VAR_POSITIONAL for each in parameters)
    return sum(each.default is each.empty for each in named), math.inf if has_more else len(named)


def show_error(what: str, error: BaseException) -> None:
    """Shows the author where the code has raised, without the frames of this package."""
    import traceback

    frames = [
        frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith("conclave/")
    ]
    lines = traceback.format_exception_only(type(error), error) + traceback.format_list(frames[-_FRAMES_MAX:])
    sys.stderr.write(f"{what}: {''.join(lines)}")


class Surroundings:
    """Any thread may call `send` and `later`."""

    def __init__(self, output: BinaryIO) -> None:
        self.gateway = ("", "")
        """The address of the model gateway and the agent's key."""
        self._output = output
        self._writing = threading.Lock()
        self._timers: dict[object, tuple[float, Callable[[], None]]] = {}
        self._timers_changed = threading.Condition()
        self._wake_at = math.inf

    def send(self, message: dict[str, Any]) -> None:
        line = json.dumps(message, separators=(",", ":"), allow_nan=False).encode() + b"\n"
        with self._writing:
            try:
                self._output.write(line)
                self._output.flush()
            except OSError:
                # The node is gone.
                os._exit(0)

    def later(self, after_ms: float, run: Callable[[], None]) -> Callable[[], None]:
        """Returns the function that cancels the call. A call that is due at that moment may still come."""
        timer, due = object(), time.monotonic() + after_ms / 1_000
        with self._timers_changed:
            self._timers[timer] = (due, run)
            if due < self._wake_at:
                self._timers_changed.notify()
        return partial(self._cancel, timer)

    def run_timers(self) -> NoReturn:
        while True:
            with self._timers_changed:
                now = time.monotonic()
                ready = [timer for timer, (due, _) in self._timers.items() if due <= now]
                calls = [self._timers.pop(timer)[1] for timer in ready]
                if not calls:
                    self._wake_at = min((due for due, _ in self._timers.values()), default=math.inf)
                    self._timers_changed.wait(min(self._wake_at - now, 3_600))
            for call in calls:
                call()

    def _cancel(self, timer: object) -> None:
        with self._timers_changed:
            self._timers.pop(timer, None)
