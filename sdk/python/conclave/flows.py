"""`@flow` and its options."""

from __future__ import annotations

from typing import Any, Callable, Coroutine, Generic, Literal, Mapping, Protocol, TypedDict, TypeVar, overload

from .durations import Duration, ms_of
from .values import json_of

Input = TypeVar("Input")
Output = TypeVar("Output")


class Budget(TypedDict, total=False):
    """What a run and all that it calls may spend on models. With "ask", a person may allow as much again."""

    tokens: int
    usd: float
    on_limit: Literal["fail", "ask"]


class Schedule(TypedDict, total=False):
    """When runs start. Of the times that pass while the cluster is down, the latest fires, or none with "skip"."""

    cron: str
    time_zone: str
    input: Any
    missed: Literal["once", "skip"]


class Flow(Generic[Input, Output]):
    """What `@flow` makes of a function. `run.call` and the client's `start` take it; `body` is the function."""

    def __init__(self, body: Callable[..., Any], spec: dict[str, Any]) -> None:
        self.body = body
        self.name: str = spec["name"]
        self.spec = spec
        self.__doc__ = body.__doc__

    def __repr__(self) -> str:
        return f"<flow {self.name}>"


defined: list[Flow[Any, Any]] | None = None
"""The executor makes this list before it imports the code."""

_WIRE_NAMES = {"on_limit": "onLimit", "time_zone": "timeZone"}


def _fields(given: object, form: type, name: str) -> dict[str, Any]:
    known = list(form.__annotations__)
    if not isinstance(given, Mapping) or not set(given) <= set(known):
        what = form.__name__.lower()
        raise TypeError(f'The {what} of the flow "{name}" is {given!r}. Give a dict with some of {", ".join(known)}.')
    return {_WIRE_NAMES.get(key) or key: value for key, value in given.items()}


class _Decorator(Protocol):
    @overload
    def __call__(self, body: Callable[[Any, Input], Coroutine[Any, Any, Output]], /) -> Flow[Input, Output]: ...
    @overload
    def __call__(self, body: Callable[[Any, Input], Output], /) -> Flow[Input, Output]: ...
    @overload
    def __call__(self, body: Callable[[Any], Coroutine[Any, Any, Output]], /) -> Flow[None, Output]: ...
    @overload
    def __call__(self, body: Callable[[Any], Output], /) -> Flow[None, Output]: ...


@overload
def flow(name: Callable[[Any, Input], Coroutine[Any, Any, Output]], /) -> Flow[Input, Output]: ...
@overload
def flow(name: Callable[[Any, Input], Output], /) -> Flow[Input, Output]: ...
@overload
def flow(name: Callable[[Any], Coroutine[Any, Any, Output]], /) -> Flow[None, Output]: ...
@overload
def flow(name: Callable[[Any], Output], /) -> Flow[None, Output]: ...
@overload
def flow(
    name: str | None = None,
    *,
    description: str | None = None,
    parallel: int | None = None,
    budget: Budget | None = None,
    schedule: Schedule | None = None,
    a2a: bool | None = None,
    keep: Duration | None = None,
) -> _Decorator: ...
def flow(
    name: Any = None,
    *,
    description: str | None = None,
    parallel: int | None = None,
    budget: Budget | None = None,
    schedule: Schedule | None = None,
    a2a: bool | None = None,
    keep: Duration | None = None,
) -> Any:
    """Makes a flow of a function that takes `run` and, if it needs one, an input. Its name is the function's.

    The main flow of a folder is the last one that is defined, unless agent.py names another: `main = research`.
    `parallel` is the most runs of the flow that work at one agent at a time; `a2a` gives the flow an A2A card.
    `keep` is how long a run stays after its end, with the runs that it called; 30 days by default.
    """

    def define(body: Callable[..., Any]) -> Flow[Any, Any]:
        if not callable(body) or not (name is None or name is body or isinstance(name, str)):
            raise TypeError("@flow takes a name and options, and decorates a function.")
        called = name if isinstance(name, str) else body.__name__
        spec: dict[str, Any] = {"name": called, "description": description, "parallel": parallel, "a2a": a2a}
        if keep is not None:
            spec["keepMs"] = ms_of(keep)
        if budget is not None:
            spec["budget"] = _fields(budget, Budget, called)
        if schedule is not None:
            times = _fields(schedule, Schedule, called)
            spec["schedule"] = {**times, "input": json_of(times.get("input"), "The input of the schedule")}
        made: Flow[Any, Any] = Flow(body, {key: value for key, value in spec.items() if value is not None})
        if defined is not None:
            defined.append(made)
        return made

    return define(name) if callable(name) else define
