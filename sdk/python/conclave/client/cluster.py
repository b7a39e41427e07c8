"""`connect`, and what a program can ask of a cluster."""

from __future__ import annotations

import os
import uuid
from pathlib import Path
from typing import Any, Iterator, Sequence, cast, overload

from ..durations import Duration, ms_of
from ..flows import Flow, Input, Output
from ..values import json_of
from .home import Home, read_address, read_token
from .lists import read_approvals, read_runs
from .nodes import Nodes, naming, path_of
from .run_handle import RunHandle
from .trust import Trust

_ADDRESSES_MAX = 100
_DEPLOY_WORK_S = 30


def _name_of(flow: Flow[Any, Any] | str) -> str:
    return flow.name if isinstance(flow, Flow) else flow


class Client:
    """Methods block, threads may share a client, and refusals raise `ConclaveError`. Dicts are those of the API."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes

    @overload
    def start(self, flow: Flow[Input, Output], input: Input, *, id: str | None = None) -> RunHandle[Output]: ...
    @overload
    def start(self, flow: Flow[None, Output], *, id: str | None = None) -> RunHandle[Output]: ...
    @overload
    def start(self, flow: str, input: Any = None, *, id: str | None = None) -> RunHandle[Any]: ...
    def start(self, flow: Any, input: Any = None, *, id: str | None = None) -> RunHandle[Any]:
        """Starts a run, unless the flow has one with this id and input. Returns when the start is durable."""
        id = str(uuid.uuid4()) if id is None else id
        body = json_of({"id": id, "input": input}, "The request")
        with naming(id):
            started = self._nodes.call("POST", path_of("flows", _name_of(flow), "runs"), body)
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
        self, flow: Flow[Any, Any] | str | None = None, *, status: str | Sequence[str] = (), root: bool = False
    ) -> Iterator[dict[str, Any]]:
        """The runs from the newest, a page at a time. `root` leaves out those that other runs called."""
        statuses = status if isinstance(status, str) else ",".join(status)
        query = {"flow": flow and _name_of(flow), "status": statuses or None, "root": "true" if root else None}
        yield from read_runs(self._nodes, **query)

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
        id = str(uuid.uuid4()) if id is None else id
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
