"""What a flow's function gets as `run`, and what the work of a step gets."""

from __future__ import annotations

import re
import threading
from datetime import datetime, timezone
from functools import partial
from typing import (
    Any,
    AsyncIterable,
    Awaitable,
    Callable,
    Coroutine,
    Iterable,
    NamedTuple,
    Protocol,
    TypeVar,
    Union,
    cast,
    overload,
)

from .durations import Duration, ms_of
from .errors import FinalError
from .flows import Flow, Input, Output
from .values import json_of

T = TypeVar("T")
Item = TypeVar("Item")

_STEP_TIMEOUT = "1 hour"
_RETRIES = 3
_BRANCHES = 100
_NAME_LENGTH_MAX = 2_000
_LABEL_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.:/-]{0,63}")
_LABEL_LENGTH_MAX = 256


class Signal(threading.Event):
    """Is set when an attempt is over for any reason but its own end. `reason` then says which."""

    reason: str | None = None


class StepContext(NamedTuple):
    key: str
    """The same in each attempt of this step, on any node, and different for every other step: an idempotency key."""
    attempt: int
    """The number of this attempt, from 1."""
    signal: Signal
    """Python cannot stop a thread, so long work should watch this. A coroutine is cancelled when its attempt is over."""
    base_url: str
    """The address of the model gateway."""
    api_key: str
    """This attempt's key for the gateway. A request with it counts for this step, from any thread or child process."""


class Approval(NamedTuple):
    approved: bool
    by: str | None
    """The name of the token that answered; None after the timeout."""
    comment: str | None = None

    def __bool__(self) -> bool:
        # A tuple is always true, and `if run.approval(…)` would go on after a refusal.
        return self.approved


Work = Union[Callable[[], T], Callable[[StepContext], T]]
Pieces = Union[Iterable[str], AsyncIterable[str], Awaitable[AsyncIterable[str]]]


class StepWork(NamedTuple):
    work: Callable[..., Any]
    timeout_ms: int
    retries: int


class Performer(Protocol):
    """Lets the function wait: a plain one in its thread, a coroutine through the awaitables that it returns."""

    def perform(self, operation: dict[str, Any], work: StepWork | None, read: Callable[[Any], Any]) -> Any: ...
    def all(self, branches: list[Any], parallel: int) -> Any: ...


def _name(name: object, method: str) -> str:
    if not isinstance(name, str) or name == "":
        raise TypeError(f"run.{method}() takes a text first.")
    # The node counts as JavaScript does.
    if len(name.encode("utf-16-le", "surrogatepass")) > 2 * _NAME_LENGTH_MAX:
        raise ValueError(f"The first argument of run.{method}() has more than {_NAME_LENGTH_MAX} characters.")
    return name


def _timeout(timeout: Duration | None) -> dict[str, int]:
    return {} if timeout is None else {"timeoutMs": ms_of(timeout)}


def _approval_of(answer: dict[str, Any]) -> Approval:
    return Approval(answer["approved"], answer["by"], answer.get("comment"))


class Run:
    """What a flow's function does that has to last.

    After a crash or a long wait the function is called again and finds its operations kept, so everything else in it
    has to give the same result each time: clocks, random numbers and I/O belong into steps. Values are JSON. An
    operation that fails raises `OperationError`.

    Only the function's own thread may use `run`. A function that blocks for a minute outside a step fails with
    `Blocked`. The order of a set can differ between versions of Python, so iterate over `sorted()`.
    """

    def __init__(self, id: str, started_ms: int, performer: Performer, label: Callable[[str, str], None]) -> None:
        self.id = id
        self.started_at = datetime.fromtimestamp(started_ms / 1_000, timezone.utc)
        self._performer = performer
        self._label = label

    @overload
    def step(self, name: str, work: Work[Awaitable[T]], *, timeout: Duration = ..., retries: int = ...) -> T: ...
    @overload
    def step(self, name: str, work: Work[T], *, timeout: Duration = ..., retries: int = ...) -> T: ...
    def step(self, name: str, work: Any, *, timeout: Duration = _STEP_TIMEOUT, retries: int = _RETRIES) -> Any:
        """Does the work at least once. When its result is kept, the function goes on, and the work is never done again.

        `timeout` is the time of one attempt. An error with the HTTP status 429, 503 or 529 is waited out and does not
        count against `retries`. One with another status from 400 to 499 but 408 is final, as is a `FinalError`.
        """
        return self._step("step", name, work, timeout, retries)

    def stream(
        self, name: str, work: Work[Pieces], *, timeout: Duration = _STEP_TIMEOUT, retries: int = _RETRIES
    ) -> str:
        """A step whose work yields texts, which reach the readers of the run as they come. Returns the whole text."""
        return cast(str, self._step("stream", name, work, timeout, retries))

    @overload
    def call(self, flow: Flow[Input, Output], input: Input) -> Output: ...
    @overload
    def call(self, flow: Flow[None, Output]) -> Output: ...
    @overload
    def call(self, flow: str, input: Any = None) -> Any: ...
    def call(self, flow: Any, input: Any = None) -> Any:
        """Runs another flow once, on the least busy agent. A name means a flow that is deployed as another type."""
        name = _name(flow.name if isinstance(flow, Flow) else flow, "call")
        call: dict[str, Any] = {"kind": "call", "name": name, "input": json_of(input, f'The input of "{name}"')}
        if isinstance(flow, Flow):
            call["settings"] = {key: flow.spec[key] for key in ("parallel", "budget") if key in flow.spec}
        return self._perform(call)

    @overload
    def all(self, work: Callable[[Item], T], items: Iterable[Item], *, parallel: int = ...) -> list[T]: ...
    @overload
    def all(self, work: Iterable[Callable[[], T]], *, parallel: int = ...) -> list[T]: ...
    def all(self, work: Any, items: Any = None, *, parallel: int = _BRANCHES) -> Any:
        """Calls a function for each item, or each function of a list, up to `parallel` at a time.

        Returns the results in their order. The first error is raised at once; branches that have begun go on.
        Only one branch runs at a time, up to its next operation, while the work of steps runs in parallel threads.
        So branches may share variables, but must not wait for each other's locks.
        """
        if callable(work) == (items is None):
            raise TypeError("run.all() takes a function and its items, or a list of functions.")
        if not isinstance(parallel, int) or parallel < 1:
            raise ValueError(f"parallel={parallel!r} is not a whole number from 1.")
        return self._performer.all(list(work) if items is None else [partial(work, item) for item in items], parallel)

    def approval(self, question: str, *, timeout: Duration | None = None, **details: Any) -> Approval:
        """Asks a person, who sees the details with the question. The answer is true if the person has approved."""
        shown = json_of(details, "The details of the approval")
        asked = {"kind": "approval", "name": _name(question, "approval"), "details": shown, **_timeout(timeout)}
        return cast(Approval, self._performer.perform(asked, None, _approval_of))

    def event(self, name: str, *, timeout: Duration | None = None) -> Any:
        """Waits for an event that a client sends to the run, or takes one that came earlier. The timeout raises."""
        return self._perform({"kind": "event", "name": _name(name, "event"), **_timeout(timeout)})

    def sleep(self, time: Duration | datetime) -> None:
        """Waits for a duration, or until a time, which needs a time zone."""
        if not isinstance(time, datetime):
            end = {"timeoutMs": ms_of(time)}
        elif time.utcoffset() is None:
            raise ValueError("run.sleep() takes a datetime with a time zone, since nodes may be in different ones.")
        else:
            end = {"untilMs": max(0, round(time.timestamp() * 1_000))}
        return cast(None, self._perform({"kind": "sleep", "name": "", **end}))

    def label(self, name: str, value: str | int) -> None:
        """Sets a label, by which `conclave runs --label name=value` finds the run. It works inside steps too."""
        if not isinstance(name, str) or not _LABEL_NAME.fullmatch(name):
            raise FinalError('The name of a label has 1 to 64 letters, digits and ". _ : / -", as in "customer".')
        text = str(value)
        # The node counts as JavaScript does, and takes no half of a surrogate pair.
        is_valid = len(text.encode("utf-16-le", "replace")) <= 2 * _LABEL_LENGTH_MAX
        if not isinstance(value, (str, int)) or not is_valid or re.search("[\ud800-\udfff]", text):
            raise FinalError(f'The label "{name}" is not a text of at most {_LABEL_LENGTH_MAX} characters.')
        self._label(name, text)

    def _step(self, kind: str, name: str, work: object, timeout: Duration, retries: int) -> Any:
        if not callable(work):
            raise TypeError(f'run.{kind}() takes a name and a function, as in run.{kind}("name", lambda: work(x)).')
        if not isinstance(retries, int) or retries < 0:
            raise ValueError(f"retries={retries!r} is not a whole number from 0.")
        return self._perform({"kind": kind, "name": _name(name, kind)}, StepWork(work, ms_of(timeout), retries))

    def _perform(self, operation: dict[str, Any], work: StepWork | None = None) -> Any:
        return self._performer.perform(operation, work, lambda value: value)


Later = Coroutine[Any, Any, T]


class AsyncRun(Protocol):
    """The type of `run` in an `async def` flow: as `Run`, but an operation begins when it is called and is awaited.

    Outside steps, each timer of asyncio is a sleep of the run and counts as an operation. Give `as_completed` tasks,
    not coroutines. A task that is cancelled, or that `asyncio.wait` leaves pending, has lost its race: it takes no
    event until it is awaited again, and the run does not wait for it. All coroutines share one loop, so none may block.
    """

    id: str
    started_at: datetime

    @overload
    def step(self, name: str, work: Work[Awaitable[T]], *, timeout: Duration = ..., retries: int = ...) -> Later[T]: ...
    @overload
    def step(self, name: str, work: Work[T], *, timeout: Duration = ..., retries: int = ...) -> Later[T]: ...
    def stream(self, name: str, work: Work[Pieces], *, timeout: Duration = ..., retries: int = ...) -> Later[str]: ...
    @overload
    def call(self, flow: Flow[Input, Output], input: Input) -> Later[Output]: ...
    @overload
    def call(self, flow: Flow[None, Output]) -> Later[Output]: ...
    @overload
    def call(self, flow: str, input: Any = None) -> Later[Any]: ...
    @overload
    def all(
        self, work: Callable[[Item], Awaitable[T]], items: Iterable[Item], *, parallel: int = ...
    ) -> Later[list[T]]: ...
    @overload
    def all(
        self, work: Iterable[Awaitable[T] | Callable[[], Awaitable[T]]], *, parallel: int = ...
    ) -> Later[list[T]]: ...
    def approval(self, question: str, *, timeout: Duration | None = None, **details: Any) -> Later[Approval]: ...
    def event(self, name: str, *, timeout: Duration | None = None) -> Later[Any]: ...
    def sleep(self, time: Duration | datetime) -> Later[None]: ...
    def label(self, name: str, value: str | int) -> None: ...
