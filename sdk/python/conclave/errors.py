"""The errors that flows and clients meet."""

from __future__ import annotations

from typing import Any, Sequence


class FinalError(Exception):
    """A step that raises this is not tried again."""

    retry = False


class OperationError(Exception):
    """An operation of a run has failed. A replay has only the `name`, `message` and `code` of the original error."""

    def __init__(self, name: str, message: str, key: str | None = None, code: str | int | None = None) -> None:
        super().__init__(name, message, key, code)
        self.code = code
        self.name = name
        self.message = message
        self.key = key

    def __str__(self) -> str:
        return f"{self.name}: {self.message}"


class Cancelled(BaseException):
    """What the open operations of a cancelled run raise, once. Later operations work as usual, so steps can clean up.

    As with `asyncio.CancelledError`, `except Exception` lets it pass. `pieces` are those that the readers of a stream have
    got, and `result` is what a step or a call has returned although the run was cancelled while it worked.
    """

    def __init__(self, message: str, pieces: Sequence[str] = (), result: Any = None) -> None:
        super().__init__(message)
        self.pieces = list(pieces)
        self.result = result


class ConclaveError(Exception):
    """A call of the client has failed. `code` is an error code of the API; `status` is 0 without an HTTP answer."""

    def __init__(self, message: str, code: str = "internal", status: int = 0, details: Any = None) -> None:
        super().__init__(message)
        self.code = code
        self.status = status
        self.details: dict[str, Any] = details if isinstance(details, dict) else {}


class ClusterUnreachable(ConclaveError):
    """No node was found (`notConnected`), is trusted (`untrusted`), or has answered in time (`unreachable`)."""


class RunFailed(Exception):
    """A run has failed or was cancelled. `run` is its description, `name`, `message` and `code` are its error's."""

    def __init__(self, run: dict[str, Any]) -> None:
        super().__init__(run)
        error = run.get("error") or {}
        self.run = run
        self.name: str = error.get("name", "Error")
        self.message: str = error.get("message", "")
        self.code: str | int | None = error.get("code")

    def __str__(self) -> str:
        ended = "was cancelled" if self.run["status"] == "cancelled" else "has failed"
        return f"The run {self.run['id']} {ended}: {self.name}: {self.message}"


class StreamRestarted(Exception):
    """`run.text()` has given out text that is void, and has no `on_restart`. The run goes on."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name

    def __str__(self) -> str:
        return (
            f'The text so far of the stream "{self.name}" is void, since its try has failed. The run is not affected. '
            "Discard the text and call text() again, or pass on_restart."
        )
