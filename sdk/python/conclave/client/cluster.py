"""`connect`, and what a program can ask of a cluster."""

from __future__ import annotations

import base64
import os
import secrets
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any, Callable, Iterator, Mapping, Sequence, Union, cast, overload

from ..durations import Duration, ms_of
from ..errors import ConclaveError
from ..flows import Flow, Input, Output
from ..values import json_of
from .home import Home, read_address, read_token
from .lists import read_approvals, read_runs
from .nodes import Nodes, naming, path_of
from .run_handle import RunHandle
from .trust import Trust

Labels = Mapping[str, Union[str, int]]

_ADDRESSES_MAX = 100
_DEPLOY_WORK_S = 30

RowKey = Union[str, Sequence[Union[str, float]]]


def _key_text(key: RowKey) -> str:
    # A node would read a number or None as a string.
    if not isinstance(key, (str, tuple, list)):
        raise TypeError(f"The key {key!r} is neither a string nor a tuple such as ('price', 7). No request was sent.")
    return json_of(key, "The key")


def _value_of(row: dict[str, Any]) -> Any:
    return base64.b64decode(row["value"]) if row["encoding"] == "base64" else row["value"]


def _name_of(flow: Flow[Any, Any] | str) -> str:
    return flow.name if isinstance(flow, Flow) else flow


def _time_of(time: datetime | Duration | None) -> str | None:
    if time is None:
        return None
    if not isinstance(time, datetime):
        time = datetime.now(timezone.utc) - timedelta(milliseconds=ms_of(time))
    return time.astimezone(timezone.utc).isoformat(timespec="milliseconds")


class Client:
    """Methods block, threads may share a client, and refusals raise `ConclaveError`. Dicts are those of the API."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes

    @overload
    def start(
        self, flow: Flow[Input, Output], input: Input, *, id: str | None = None, labels: Labels | None = None
    ) -> RunHandle[Output]: ...
    @overload
    def start(
        self, flow: Flow[None, Output], *, id: str | None = None, labels: Labels | None = None
    ) -> RunHandle[Output]: ...
    @overload
    def start(
        self, flow: str, input: Any = None, *, id: str | None = None, labels: Labels | None = None
    ) -> RunHandle[Any]: ...
    def start(
        self, flow: Any, input: Any = None, *, id: str | None = None, labels: Labels | None = None
    ) -> RunHandle[Any]:
        """Starts a run, unless the flow has one with this id and input. Returns when the start is durable."""
        labelled = {"labels": {name: str(value) for name, value in labels.items()}} if labels else {}

        def send(id: str) -> Any:
            body = json_of({"id": id, "input": input, **labelled}, "The request")
            with naming(id):
                return self._nodes.call("POST", path_of("flows", _name_of(flow), "runs"), body)

        started = self._under_id(id, send, "runRefuses")
        # The type finds the run even after a version that has no such flow.
        return RunHandle(self._nodes, started["type"], started["id"])

    @overload
    def run(self, flow: Flow[Any, Output], id: str) -> RunHandle[Output]: ...
    @overload
    def run(self, flow: str, id: str) -> RunHandle[Any]: ...
    def run(self, flow: Any, id: str) -> RunHandle[Any]:
        """A run that was started earlier. No request is sent."""
        return RunHandle(self._nodes, _name_of(flow), id)

    def flows(self) -> list[dict[str, Any]]:
        return list(self._nodes.call("GET", "/flows")["flows"])

    def runs(
        self,
        flow: Flow[Any, Any] | str | None = None,
        *,
        status: str | Sequence[str] = (),
        root: bool = False,
        labels: Labels | None = None,
        since: datetime | Duration | None = None,
        until: datetime | Duration | None = None,
        prefix: str | None = None,
    ) -> Iterator[dict[str, Any]]:
        """The runs from the newest, a page at a time. `root` leaves out those that other runs called.

        `since` and `until` limit the start; a duration counts back from now. With a `prefix` of ids, runs come by id.
        """
        statuses = status if isinstance(status, str) else ",".join(status)
        query = {"flow": flow and _name_of(flow), "status": statuses or None, "root": "true" if root else None}
        label = [f"{name}={value}" for name, value in (labels or {}).items()]
        times = {"since": _time_of(since), "until": _time_of(until)}
        yield from read_runs(self._nodes, **query, **times, label=label or None, prefix=prefix or None)

    def approvals(self, flow: Flow[Any, Any] | str | None = None, *, limit: int | None = None) -> list[dict[str, Any]]:
        """The open approvals, from the oldest. Without `limit`, a `RuntimeWarning` says if more than 1,000 wait."""
        return read_approvals(self._nodes, limit, flow=flow and _name_of(flow))

    def approve(self, approval: str, comment: str | None = None) -> dict[str, Any]:
        """Answers the approval with this id, and returns its run."""
        return self._answer(approval, True, comment)

    def reject(self, approval: str, comment: str | None = None) -> dict[str, Any]:
        return self._answer(approval, False, comment)

    def task(self, agent: str, payload: Any, *, id: str | None = None, ttl: Duration = 30, **more: Any) -> Any:
        """Gives an ordinary agent a task, and returns its result. `more` takes `priority` and `key`."""
        return self._under_id(id, lambda id: self._task(agent, payload, id, ttl, more), "idExpired")

    def _under_id(self, id: str | None, send: Callable[[str], Any], too_old: str) -> Any:
        """Sends a request under the caller's id or a timed one. `too_old`: the code by which a node refuses that."""
        if id is not None:
            return send(id)
        try:
            return send(self._nodes.ids.next())
        except ConclaveError as error:
            if error.code != too_old or error.details.get("may_have_happened"):
                raise
        # This clock is behind, or the cluster's clocks once ran ahead. An id without a time passes in both cases.
        return send(secrets.token_hex(16))

    def row(self, agent: str, key: RowKey, default: Any = None) -> Any:
        """The value of one row in an agent's store: JSON or bytes."""
        rows = self._rows(agent, key=_key_text(key))["rows"]
        return _value_of(rows[0]) if rows else default

    def rows(
        self,
        agent: str,
        *,
        prefix: RowKey | None = None,
        start: RowKey | None = None,
        end: RowKey | None = None,
        reverse: bool = False,
    ) -> Iterator[tuple[RowKey, Any]]:
        """The keys and values in an agent's store, a page at a time. `start` is included and `end` is not."""
        keys = {"prefix": prefix, "start": start, "end": end}
        query = {name: _key_text(key) for name, key in keys.items() if key is not None}
        while True:
            page = self._rows(agent, **query, reverse="true" if reverse else None)
            for row in page["rows"]:
                key = row["key"] if isinstance(row["key"], str) else tuple(row["key"])
                whole = self._rows(agent, key=_key_text(key))["rows"] if row["encoding"] == "omitted" else [row]
                yield from ((key, _value_of(each)) for each in whole)
            if page["next"] is None:
                return
            query["after"] = page["next"]

    def _rows(self, agent: str, **query: object) -> Any:
        return self._nodes.call("GET", path_of("cluster", "agents", agent, "rows", **query))

    def _task(self, agent: str, payload: Any, id: str, ttl: Duration, more: dict[str, Any]) -> Any:
        path = path_of("cluster", "agents", agent, "tasks")

        def body_of(left_s: float) -> str:
            return json_of({"id": id, "payload": payload, "ttl_ms": round(left_s * 1_000), **more}, "The request")

        with naming(id):
            return self._nodes.call_within(ms_of(ttl) / 1_000, "POST", path, body_of)["result"]

    def deploy(self, folder: str | os.PathLike[str], **placement: Any) -> dict[str, Any]:
        """Deploys or upgrades a folder of Python flows as the type of its name. `placement`: such as `replicas=5`."""
        from .packing import pack, read_flows

        path = Path(os.path.abspath(folder))
        program = pack(path)
        flows = read_flows(path, program)
        blob = self._nodes.call("POST", "/blobs", program.encode(), _DEPLOY_WORK_S)["blob"]
        body = json_of({**placement, "code": {"blob": blob, "runtime": "python3"}, "flows": flows}, "The deployment")
        return cast("dict[str, Any]", self._nodes.call("PUT", path_of("flows", path.name), body, _DEPLOY_WORK_S))

    def _answer(self, approval: str, approved: bool, comment: str | None) -> dict[str, Any]:
        body = json_of({"approved": approved, **({} if comment is None else {"comment": comment})}, "The answer")
        return cast("dict[str, Any]", self._nodes.call("POST", path_of("approvals", approval), body))


def connect(
    nodes: str | Sequence[str] | None = None,
    token: str | None = None,
    *,
    name: str = "conclave",
    timeout: Duration = 60,
    tls_fingerprint: str | None = None,
    tls_ca: str | None = None,
) -> Client:
    """Finds a cluster as the command line does. No token is sent yet.

    The arguments come first, then CONCLAVE_ADMIN, CONCLAVE_TOKEN, CONCLAVE_TLS_FINGERPRINT and CONCLAVE_TLS_CA, then
    the cluster `name` that `conclave up` has started in this directory. `timeout` limits the retries of one call.
    """
    home, variable = Home(name), os.environ.get
    fingerprints, ca = tls_fingerprint or variable("CONCLAVE_TLS_FINGERPRINT"), tls_ca or variable("CONCLAVE_TLS_CA")
    trust = Trust(fingerprints, ca or None, home.certificate)
    if nodes is None:
        nodes = variable("CONCLAVE_ADMIN") or None
    if nodes is None:
        nodes = home.addresses()
    elif not trust.is_given:
        trust.add_members(home.member_fingerprints(trust))
    parts = [part.strip() for part in (nodes.split(",") if isinstance(nodes, str) else nodes) if part.strip()]
    addresses = [read_address(part, trust.is_given) for part in parts[:_ADDRESSES_MAX] or [""]]
    given = (variable("CONCLAVE_TOKEN") or None) if token is None else token
    bearer = None if given is None else read_token(given)
    return Client(Nodes(addresses, (lambda: bearer) if bearer else home.signer(), trust, ms_of(timeout) / 1_000))
