"""The executor's process: one thread reads the node's orders; the main thread loads the code and runs the timers."""

from __future__ import annotations

import importlib
import json
import os
import signal
import sys
import threading
import time
from queue import SimpleQueue
from typing import Any, BinaryIO, Callable, NoReturn

from .. import flows
from ..flows import Flow
from ..run import Run
from ..values import from_json
from . import abandoned
from .attribution import attribute_requests
from .failures import failure_of
from .loader import add_deployed_code
from .pending import Message
from .replay import Replay
from .surroundings import Surroundings, positional_parameters, show_error, start_thread
from .threaded_function import ThreadedFunction

_STACK_BYTES = 1024 * 1024
"""Stacks count against the process's limit of data, which the usual 8 MiB would reach with 400 threads."""
_LAST_S = 0.2
"""The steps have this long to see their signal when the input has ended."""
_BLOCKED_ROUNDS_MAX = 30
"""The node sends a ping every two seconds."""
_STUCK_ROUNDS_MAX = 2
"""A function that is stuck for longer may wait for a lock that an abandoned one holds."""
_COROUTINE_FLAG = 0x80


def _is_async(body: Callable[..., Any]) -> bool:
    if hasattr(body, "__code__") and not hasattr(body, "__wrapped__"):
        return bool(body.__code__.co_flags & _COROUTINE_FLAG)
    import inspect

    return inspect.iscoroutinefunction(body) or inspect.iscoroutinefunction(inspect.unwrap(body))


def _load(file: str, variables: dict[str, str]) -> list[Flow[Any, Any]]:
    """Imports agent.py, and returns its flows with the main one first."""
    add_deployed_code(file)
    os.environ.update(variables)
    if variables.get("OPENAI_BASE_URL"):
        attribute_requests(variables["OPENAI_BASE_URL"])
    found: list[Flow[Any, Any]] = []
    flows.defined = found
    named = getattr(importlib.import_module("agent"), "main", None)
    flows.defined = None
    if not found:
        raise TypeError("agent.py defines no flow. Put @flow before a function.")
    main = named if isinstance(named, Flow) else found[-1]
    return [main, *(each for each in found if each is not main)]


def _why_unloadable(error: BaseException) -> str:
    import traceback

    failure = failure_of(error)
    own = [frame for frame in traceback.extract_tb(error.__traceback__) if "/" not in frame.filename]
    place = next((f" ({at.filename}, line {at.lineno})" for at in own[::-1] if at.filename.endswith(".py")), "")
    return f"{failure['name']}: {failure['message']}{place}"


class _Executor:
    """Takes the orders. Only the thread that reads them uses it, and that thread never runs users' code."""

    def __init__(self, there: Surroundings) -> None:
        self.flows: dict[str, Flow[Any, Any]] = {}
        self.loads: SimpleQueue[Message] = SimpleQueue()
        self._there = there
        self._replays: dict[int, Replay] = {}
        self._is_worn = False

    def read(self, orders: BinaryIO) -> NoReturn:
        try:
            for line in orders:
                self._take(json.loads(line))
            for replay in self._replays.values():
                replay.drop("The executor ends.")
            time.sleep(_LAST_S if self._replays else 0)
        except BaseException as error:
            show_error("the executor cannot go on", error)
            os._exit(1)
        # Threads of steps and of libraries must not keep the process.
        os._exit(0)

    def _take(self, order: Message) -> None:
        kind, replay = order["type"], self._replays.get(order.get("execution", -1))
        if kind == "load":
            self.loads.put(order)
        elif kind == "ping":
            self._on_ping()
        elif kind == "begin":
            self._begin(order)
        elif replay is None:
            return
        elif kind == "outcome":
            replay.on_outcome(order)
        elif kind == "go":
            replay.on_go(order)
        elif kind == "interrupt":
            replay.on_interrupt(order["reason"])
        elif kind == "drop":
            self._replays.pop(order["execution"]).drop(order["reason"])
            self._report_wear([])

    def _report_wear(self, stuck: list[int]) -> None:
        if stuck or (not self._is_worn and abandoned.are_too_many()):
            self._is_worn = True
            self._there.send({"type": "worn", "stuck": stuck})

    def _on_ping(self) -> None:
        for replay in self._replays.values():
            # A coroutine may be waiting for the loop, which another run blocks.
            if replay.patience_ms == 0 and replay.count_busy_round() > _BLOCKED_ROUNDS_MAX:
                message = "The function has worked or waited for a minute outside a step. Move that into a step."
                replay.fail("Blocked", f"{message} Instead of a lock or a semaphore, give run.all the option parallel.")
        stuck = [number for number, replay in self._replays.items() if replay.count_stuck_round() > _STUCK_ROUNDS_MAX]
        self._report_wear(stuck if abandoned.has_any() else [])
        count_blocked_round = getattr(sys.modules.get(f"{__package__}.event_loop"), "count_blocked_round", lambda: 0)
        # Only a new process mends a loop that stays blocked, and the node ends one that does not answer.
        if count_blocked_round() <= _BLOCKED_ROUNDS_MAX:
            self._there.send({"type": "pong"})

    def _begin(self, order: Message) -> None:
        replay = self._replays[order["execution"]] = Replay(order, self._there)
        if order["flow"] not in self.flows:
            replay.fail(
                "TypeError", f'The code has no flow "{order["flow"]}". Define flows at the top level of a module.'
            )
            return
        body = self.flows[order["flow"]].body
        function: Any
        if _is_async(body):
            from .async_function import AsyncFunction

            function = AsyncFunction(replay)
        else:
            function = ThreadedFunction(replay)
        run = Run(order["run"], order["startedMs"], function, replay.label)
        takes_input = positional_parameters(body)[1] > 1
        function.start(lambda: body(run, from_json(order["input"])) if takes_input else body(run))


def _take_standard_streams() -> tuple[BinaryIO, BinaryIO]:
    """Keeps the protocol's streams from users' code, from C libraries and from the programs that steps start."""
    orders, reports = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    os.dup2(2, 1)
    sys.stdout = sys.stderr = open(2, "w", buffering=1, encoding="utf-8", errors="backslashreplace", closefd=False)
    return orders, reports


def _ignore_sigterm() -> None:
    """The node ends the input first. Children must not ignore the signal: multiprocessing ends its workers with it."""

    def ignore(*_: object) -> None:
        pass

    def restore_default() -> None:
        if signal.getsignal(signal.SIGTERM) is ignore:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])

    # A handler, unlike SIG_IGN, is not inherited by the programs that steps start.
    signal.signal(signal.SIGTERM, ignore)
    # Windows, where a client may load the flows, has no fork.
    if hasattr(os, "register_at_fork"):
        # The signal is blocked during the fork, or one that arrives before the child's first instruction would be lost.
        os.register_at_fork(
            before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]),
            after_in_parent=lambda: signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM]),
            after_in_child=restore_default,
        )


def main() -> NoReturn:
    orders, reports = _take_standard_streams()
    _ignore_sigterm()
    threading.stack_size(_STACK_BYTES)
    there = Surroundings(reports)
    executor = _Executor(there)
    start_thread(lambda: executor.read(orders))
    order = executor.loads.get()
    there.gateway = (order["variables"].get("OPENAI_BASE_URL", ""), order["variables"].get("OPENAI_API_KEY", ""))
    try:
        found = _load(order["file"], order["variables"])
        executor.flows = {each.name: each for each in found}
        there.send({"type": "loaded", "flows": [each.spec for each in found]})
    except BaseException as error:
        there.send({"type": "unloadable", "reason": _why_unloadable(error)})
    there.run_timers()
