"""Talks to a cluster through any of its nodes, as node/cli/client/client.ts does."""

from __future__ import annotations

import re
import socket
import ssl
import threading
import time
import uuid
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPException, HTTPResponse
from itertools import count
from typing import Any, Callable, Iterator, NamedTuple
from urllib.parse import quote, urlencode, urlsplit

from ..errors import ClusterUnreachable, ConclaveError
from ..values import from_json
from .server_events import ServerEvent, read_events
from .timed_ids import TimedIds
from .trust import Trust

_RETRIED = (408, 429, 502, 503, 504)
_PAUSE_S = 0.15
_WATCH_INTERVAL_S = 1.0
_PROBE_TIMEOUT_S = 1.5
_ANSWER_GRACE_S = 5.0
"""Beyond the time after which a node gives up by itself."""
_SILENCE_S_MAX = 60.0
"""A stream has keep-alive comments more often."""
_IDLE_S_MAX = 60.0
"""A node that cannot reach the agent still sends those comments. After so long without an event, it is checked."""
_NO_EFFECT = re.compile(r"(Nothing was changed|No run was started)\.")


class _NeverSent(OSError):
    """The connection failed before any of the request was on it."""


class _Stream(NamedTuple):
    at: int
    answer: HTTPResponse
    connection: ExitStack


def path_of(*parts: str, **query: object) -> str:
    """A path below the base of the API, with the parameters that are not None."""
    if wrong := [part for part in parts if part in ("", ".", "..")]:
        raise ValueError(f'"{wrong[0]}" cannot be a name. No request was sent.')
    given = urlencode({name: value for name, value in query.items() if value is not None}, doseq=True)
    return "".join(f"/{quote(part, safe='')}" for part in parts) + (f"?{given}" if given else "")


def _refusal_of(status: int, text: str, address: str) -> ConclaveError:
    with suppress(ValueError, LookupError, TypeError):
        error = from_json(text)["error"]
        return ConclaveError(error["message"], error["code"], status, error.get("details"))
    message = f"{address} answered with status {status}, but not as a Conclave node does."
    return ConclaveError(f"{message} Check which program listens there.", "notANode", status)


def _is_final(failure: Exception) -> bool:
    # A cut line to a site is the same on every node.
    return isinstance(failure, ConclaveError) and (failure.status not in _RETRIED or failure.code == "siteUnreachable")


def _may_have_happened(failure: Exception) -> bool:
    """Whether a try may have been carried out. A proxy may fail after it has passed the request on."""
    if not isinstance(failure, ConclaveError):
        return not isinstance(failure, _NeverSent)
    is_of_proxy = failure.code == "notANode" and failure.status >= 500
    return failure.status == 504 or failure.code == "auditMissing" or is_of_proxy


@contextmanager
def naming(id: str) -> Iterator[None]:
    """An error gets the id in its `details`, so that the caller can repeat the request without a second effect."""
    try:
        yield
    except ConclaveError as error:
        error.details.setdefault("id", id)
        raise


class Nodes:
    """Keeps to one node, and turns to the next when that one does not answer or cannot serve now."""

    def __init__(self, addresses: list[str], token: Callable[[], str], trust: Trust, timeout_s: float) -> None:
        self.addresses = addresses
        self._token = token
        self._trust = trust
        self._timeout_s = timeout_s
        self._current = 0
        self.ids = TimedIds()

    def call(self, method: str, path: str, body: str | bytes | None = None, work_s: float = 0) -> Any:
        """Every try carries the same idempotency key. `body` is JSON or bytes; `work_s`, what the node may need."""
        return self.call_within(self._timeout_s + work_s, method, path, lambda _: body)

    def call_within(self, time_s: float, method: str, path: str, body_of: Callable[[float], str | bytes | None]) -> Any:
        """Has its own time limit, in place of the client's. `body_of` gets the seconds that are left for each try."""
        deadline, left_s = time.monotonic() + time_s, time_s
        headers = {"idempotency-key": str(uuid.uuid4())}
        is_unsure = False
        for tries in count(1):
            at, body = self._current, body_of(left_s)
            if body is not None:
                headers["content-type"] = "application/json" if isinstance(body, str) else "application/octet-stream"
            content = body.encode() if isinstance(body, str) else body
            try:
                with self._open(at, method, path, headers, content, left_s + _ANSWER_GRACE_S) as answer:
                    text = answer.read().decode(errors="replace")
                try:
                    return from_json(text)
                except ValueError:
                    raise _refusal_of(answer.status, "", self.addresses[at]) from None
            except (OSError, HTTPException, ConclaveError) as failure:
                is_unsure |= method != "GET" and _may_have_happened(failure)
                if is_unsure and isinstance(failure, ConclaveError):
                    # A refusal speaks only of its own try.
                    failure.args = (_NO_EFFECT.sub("An earlier try may have taken effect.", str(failure)),)
                    failure.details["may_have_happened"] = True
                # A task that has used its time does not get that time again.
                if isinstance(failure, ConclaveError) and failure.status == 504 and path.startswith("/cluster/agents/"):
                    raise
                # A short time limit is not spent on pauses while there are nodes that were not asked.
                is_at_once = tries < len(self.addresses) and not isinstance(failure, ConclaveError)
                self._pass_over(at, failure, deadline, is_unsure, 0 if is_at_once else _PAUSE_S)
                left_s = max(0.001, deadline - time.monotonic())

    def follow(self, path: Callable[[], str]) -> Iterator[ServerEvent]:
        """Yields the events of a stream for ever. When it breaks off, the next node gets the `path` of that moment."""
        deadline = time.monotonic() + self._timeout_s
        while True:
            at, has_served = self._current, False
            try:
                streams = [self._open_stream(at, path())]
                has_served = True
                while streams:
                    at, answer, connection = streams.pop()
                    with connection:
                        for event in read_events(self._chunks(at, answer, path, streams.append)):
                            if event.event == "error":
                                raise _refusal_of(from_json(event.data)["status"], event.data, self.addresses[at])
                            yield event
                raise OSError("the stream has ended")
            except (OSError, HTTPException, ConclaveError) as failure:
                if has_served:
                    deadline = time.monotonic() + self._timeout_s
                self._pass_over(at, failure, deadline, False, _PAUSE_S)

    def _open_stream(self, at: int, path: str) -> _Stream:
        with ExitStack() as connection:
            headers = {"accept": "text/event-stream"}
            answer = connection.enter_context(self._open(at, "GET", path, headers, None, _SILENCE_S_MAX))
            if not answer.headers.get("content-type", "").startswith("text/event-stream"):
                raise _refusal_of(answer.status, "", self.addresses[at])
            return _Stream(at, answer, connection.pop_all())

    def _chunks(
        self, at: int, answer: HTTPResponse, path: Callable[[], str], hand_over: Callable[[_Stream], None]
    ) -> Iterator[bytes]:
        """After only comments for long, ends early if it can hand over to a stream that is open at a better node."""
        news_s = time.monotonic()
        while chunk := answer.read1(65_536):
            yield chunk
            if not chunk.startswith(b":"):
                news_s = time.monotonic()
            elif time.monotonic() - news_s > _IDLE_S_MAX:
                if (better := self._better_stream(at, path())) is not None:
                    hand_over(better)
                    return
                news_s = time.monotonic()

    def _better_stream(self, at: int, path: str) -> _Stream | None:
        """An open stream outlasts the loss of the majority, but a new one is refused then. So it is opened first."""
        others = [other for other in range(len(self.addresses)) if other != at]
        if others and self._readiness(at) == 503:
            for other in others:
                with suppress(OSError, HTTPException, ConclaveError):
                    if self._readiness(other) == 200:
                        return self._open_stream(other, path)
        return None

    def _readiness(self, at: int) -> int | None:
        """The status of the node's readiness check, if it answers."""
        with suppress(OSError, HTTPException):
            return self._probe(self.addresses[at], "ready")
        return None

    def _probe(self, address: str, check: str) -> int:
        with closing(self._trust.connect(address, _PROBE_TIMEOUT_S)) as probe:
            probe.request("GET", f"{urlsplit(address).path}/health/{check}")
            answer = probe.getresponse()
            answer.read()
            return answer.status

    def _pass_over(self, at: int, failure: Exception, deadline: float, is_unsure: bool, pause_s: float) -> None:
        """Turns to the next node after a pause, or raises the error that ends the call."""
        if _is_final(failure):
            raise failure
        # The next call begins at the next node as well.
        self._current = (at + 1) % len(self.addresses)
        asked_ms = failure.details.get("retry_after_ms") if isinstance(failure, ConclaveError) else None
        pause_s = asked_ms / 1_000 if isinstance(asked_ms, (int, float)) else pause_s
        is_over = time.monotonic() + pause_s >= deadline
        if is_over and isinstance(failure, ConclaveError) and (not is_unsure or _may_have_happened(failure)):
            raise failure
        is_untrusted = isinstance(failure.__cause__, ssl.SSLCertVerificationError)
        if is_over or (is_untrusted and len(self.addresses) == 1):
            effect = "It is not known whether the request took effect" if is_unsure else "Nothing was changed"
            advice = (
                "Give tls_fingerprint= or tls_ca=" if is_untrusted else "Check the addresses, and that the nodes run"
            )
            where = ", ".join(self.addresses)
            message = f"No node answers at {where} ({failure}). {effect}. {advice}."
            details = {"may_have_happened": True} if is_unsure else {}
            raise ClusterUnreachable(message, "untrusted" if is_untrusted else "unreachable", 0, details) from failure
        time.sleep(pause_s)

    @contextmanager
    def _open(
        self, at: int, method: str, path: str, headers: dict[str, str], body: bytes | None, within_s: float
    ) -> Iterator[HTTPResponse]:
        address, authorization = self.addresses[at], f"Bearer {self._token()}"
        try:
            connection = self._trust.connect(address, 2 * _PROBE_TIMEOUT_S)
        except OSError as error:
            raise _NeverSent(str(error)) from error
        ended = threading.Event()
        try:
            connection.sock.settimeout(within_s)
            threading.Thread(target=self._watch, args=(address, connection.sock, ended), daemon=True).start()
            target = f"{urlsplit(address).path}/api/v1{path}"
            # A node may refuse a large body before it has read it, and its answer says why.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, target, body, {**headers, "authorization": authorization})
            with connection.getresponse() as answer:
                self.ids.note(answer.headers.get("date"))
                if not 200 <= answer.status <= 299:
                    raise _refusal_of(answer.status, answer.read().decode(errors="replace"), address)
                yield answer
        finally:
            ended.set()
            connection.close()

    def _watch(self, address: str, watched: socket.socket, ended: threading.Event) -> None:
        """Cuts the connection when its node fails a health check. A frozen process keeps its connections open."""
        while not ended.wait(_WATCH_INTERVAL_S):
            try:
                self._probe(address, "live")
            except (OSError, HTTPException):
                with suppress(OSError):
                    # The method of a TLS socket would also take away the state that the reading thread uses.
                    socket.socket.shutdown(watched, socket.SHUT_RDWR)
                return
