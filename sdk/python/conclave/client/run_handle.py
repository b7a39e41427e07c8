"""A run, as a client sees it."""

from __future__ import annotations

import math
import time
import uuid
from typing import Any, Callable, Generic, Iterator, cast

from ..durations import Duration, ms_of
from ..errors import ConclaveError, RunFailed, StreamRestarted
from ..flows import Output
from ..values import from_json, json_of
from .lists import read_approvals
from .nodes import Nodes, naming, path_of
from .run_text import StreamTexts

_WAIT_MS_MAX = 25_000


class RunHandle(Generic[Output]):
    """Every method asks the cluster, through whichever node answers. Dicts have the fields of the API."""

    def __init__(self, nodes: Nodes, flow: str, id: str) -> None:
        self.flow = flow
        self.id = id
        self._nodes = nodes

    def __repr__(self) -> str:
        return f"<run {self.id} of {self.flow}>"

    def get(self) -> dict[str, Any]:
        """The run with its `status`, `steps`, `usage`, `input` and `result`."""
        return self._call("GET", self._path())

    def result(self, timeout: Duration | None = None) -> Output:
        """Waits for the end. Raises `RunFailed`, or after the timeout `TimeoutError`; the run then goes on."""
        deadline = math.inf if timeout is None else time.monotonic() + ms_of(timeout) / 1_000
        with_values = True
        while True:
            wait_ms = math.ceil(max(0, min(_WAIT_MS_MAX, (deadline - time.monotonic()) * 1_000)))
            path = self._path(wait_ms=wait_ms, values="true" if with_values else "false")
            run = self._nodes.call("GET", path, work_s=wait_ms / 1_000)
            if run["status"] == "succeeded":
                return cast(Output, (run if with_values else self.get())["result"])
            if run["status"] in ("failed", "cancelled"):
                raise RunFailed(run)
            if time.monotonic() >= deadline:
                raise TimeoutError(f"The run {self.id} is still {run['status']}, and goes on.")
            # A long wait does not fetch the input, which may be large, again and again.
            with_values = False

    def events(self, after: int = 0) -> Iterator[dict[str, Any]]:
        """The events behind a position, up to the end of the run, each once and with its `type` and `position`."""
        for event in self._nodes.follow(lambda: self._path("events", after=after)):
            if event.event == "over":
                return
            if event.id is not None and int(event.id) > after:
                after = int(event.id)
                yield {**from_json(event.data), "position": after}

    def text(self, name: str | None = None, *, on_restart: Callable[[str], object] | None = None) -> Iterator[str]:
        """The pieces of the run's streams, or of those with this name, up to the end of the run.

        Raises `RunFailed` unless the run succeeds. A stream that is tried again yields only what goes beyond its earlier
        text. If that text is void, `on_restart` gets the name of the stream, and the new text follows from its
        beginning; without `on_restart`, `StreamRestarted` is raised.
        """
        texts = StreamTexts(self._call("GET", self._path(values="false"))["position"])
        event: dict[str, Any] = {}
        for event in self.events():
            for news in texts.take(event):
                if name not in (None, news.name):
                    continue
                if news.replaces:
                    if on_restart is None:
                        raise StreamRestarted(news.name)
                    on_restart(news.name)
                if news.text:
                    yield news.text
        if event.get("status") in ("failed", "cancelled"):
            # The run may have been retried since this end.
            run = self._call("GET", self._path(values="false"))
            raise RunFailed({**run, "status": event["status"], "error": event["error"]})

    def approvals(self) -> list[dict[str, Any]]:
        """The questions that this run waits for."""
        # The parameter `flow` would take the name of a type for its main flow alone.
        run = self._call("GET", self._path(values="false"))
        return read_approvals(self._nodes, None, flow=f"{run['type']}:{run['flow']}", run=self.id)

    def send(self, name: str, value: Any = None, *, id: str | None = None) -> dict[str, Any]:
        """Sends the event that `run.event(name)` waits for. Of several with the same `id`, the first counts."""
        id = id or str(uuid.uuid4())
        body = json_of({"id": id, "value": value}, f'The event "{name}"')
        with naming(id):
            return self._call("POST", self._path("events", name), body)

    def cancel(self, *, kill: bool = False) -> dict[str, Any]:
        """The run and those that it called get `Cancelled`, and may clean up. `kill` ends them without running code."""
        return self._call("POST", self._path("cancel"), json_of({"kill": kill}, "The cancellation"))

    def retry(self) -> dict[str, Any]:
        """Lets a run that failed or was cancelled go on after its kept steps."""
        # The time of the end keeps a repeated request from retrying a later failure.
        ended_at = self._call("GET", self._path(values="false"))["ended_at"]
        return self._call("POST", self._path("retry"), json_of({"ended_at": ended_at} if ended_at else {}, "The end"))

    def delete(self) -> None:
        """Deletes a finished run, and the runs that it called. Its id can then start a new run."""
        # The time of the start keeps a repeated request from deleting a later run.
        started_at = self._call("GET", self._path(values="false"))["started_at"]
        try:
            self._call("DELETE", self._path(started_at=started_at))
        except ConclaveError as error:
            if error.code != "runUnknown":
                raise

    def _path(self, *rest: str, **query: object) -> str:
        return path_of("flows", self.flow, "runs", self.id, *rest, **query)

    def _call(self, method: str, path: str, body: str | None = None) -> dict[str, Any]:
        return cast("dict[str, Any]", self._nodes.call(method, path, body))
