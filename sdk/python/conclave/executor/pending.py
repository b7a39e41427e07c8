"""An operation that the function has asked for, and how its outcome reaches the function."""

from __future__ import annotations

from typing import Any, Callable, Dict

from ..errors import Cancelled, OperationError
from ..values import from_json
from .step_try import Step

Message = Dict[str, Any]


class Pending:
    """`settle` gets the outcome and must not block. `is_lost` tells whether the function has given the operation up."""

    def __init__(self, operation: Message, settle: Callable[[Message], None], is_lost: Callable[[], bool]) -> None:
        self.key = ""
        self.kind: str = operation["kind"]
        self.name: str = operation["name"]
        self.step: Step | None = None
        self.settle = settle
        self.is_lost = is_lost

    @property
    def is_work(self) -> bool:
        """Sleeps and events have no effect of their own, so a run that ends loses nothing with them."""
        return self.kind not in ("sleep", "event")

    @property
    def is_timer(self) -> bool:
        return self.key.startswith("0.")


def error_of(outcome: Message) -> BaseException | None:
    if "cancelled" in outcome:
        return Cancelled(outcome["cancelled"]["reason"], outcome["cancelled"]["pieces"], from_json(outcome["value"]))
    error = outcome.get("error")
    return None if error is None else OperationError(error["name"], error["message"], outcome["key"], error.get("code"))


def value_of(outcome: Message) -> Any:
    """Returns the value of an outcome, or raises its error."""
    error = error_of(outcome)
    if error is not None:
        raise error
    return from_json(outcome["value"])
