"""Adds the step's header to each request that a step sends to the gateway.

Libraries read their key once and know nothing of steps. All that are written in Python send through `socket.socket`,
and send the head of a request in the context of its caller: asyncio writes at once while a connection's buffer is empty.
The gateway refuses a request that gets no header here, such as one from a library with sockets of its own.
"""

from __future__ import annotations

import os
import re
import socket
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar
from functools import wraps
from itertools import chain, islice
from typing import Any, Callable, Iterable
from urllib.parse import urlsplit
from weakref import WeakKeyDictionary

from .surroundings import current_step

_REQUEST_LINE = re.compile(rb"[A-Z]{3,7} /[!-~]* HTTP/1\.1\r\n")
"""No part of a body matches, since the gateway takes only JSON."""

_JOB_FIELDS_MAX = 32

_serves_other_runs: ContextVar[bool] = ContextVar("conclave_serves_other_runs", default=False)


def _sending_step() -> str | None:
    return None if _serves_other_runs.get() else current_step.get()


def _attribute_sockets(gateway: tuple[str | None, int | None]) -> None:
    send, sendall, sendmsg = socket.socket.send, socket.socket.sendall, getattr(socket.socket, "sendmsg", None)

    def send_request_line(connection: socket.socket, data: Any) -> int:
        """If `data` begins a step's request to the gateway, sends its first line and the header.

        Returns how many bytes of `data` were sent. The earlier request has been answered, so the kernel has room.
        """
        step = _sending_step()
        line = step and _REQUEST_LINE.match(data)
        if not line or not _is_connected_to(connection, gateway):
            return 0
        sendall(connection, line[0] + f"x-conclave-step: {step}\r\n".encode())
        return line.end()

    # `send` and `sendmsg` may send only a part, so their callers come again with the rest.
    def send_in_step(self: socket.socket, data: Any, /, *flags: int) -> int:
        return send_request_line(self, data) or send(self, data, *flags)

    def sendall_in_step(self: socket.socket, data: Any, /, *flags: int) -> None:
        sent = send_request_line(self, data)
        sendall(self, memoryview(data)[sent:] if sent else data, *flags)

    def sendmsg_in_step(self: socket.socket, buffers: Iterable[Any], /, *options: Any) -> int:
        rest = iter(buffers)
        first = next(rest, b"")
        return send_request_line(self, first) or sendmsg(self, chain([first], rest), *options)  # type: ignore[misc]

    socket.socket.send, socket.socket.sendall = send_in_step, sendall_in_step  # type: ignore[method-assign,assignment]
    # Windows, where a client may load the flows, has no `sendmsg` and no `fork`.
    if sendmsg is not None:
        socket.socket.sendmsg = sendmsg_in_step  # type: ignore[method-assign,assignment]
        # A forked worker may outlive the step and work for other runs.
        os.register_at_fork(after_in_child=lambda: current_step.set(None))


def _is_connected_to(connection: socket.socket, address: tuple[str | None, int | None]) -> bool:
    try:
        return bool(connection.getpeername() == address)
    except OSError:
        return False


def _attribute_thread_pools() -> None:
    """Each job of a pool belongs to the step that submitted it.

    A plain thread gets no step from the one that started it, since it may go on to take jobs of other runs.
    """
    submit = ThreadPoolExecutor.submit

    def in_step(step: str | None, work: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
        before = current_step.set(step)
        try:
            return work(*args, **options)
        finally:
            current_step.reset(before)

    @wraps(submit)
    def submit_in_step(self: Any, work: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
        return submit(self, in_step, _sending_step(), work, *args, **options)

    ThreadPoolExecutor.submit = submit_in_step  # type: ignore[method-assign,assignment]


def detach_worker_tasks() -> None:
    """A task has the context of the step that created it, also if it is a worker that takes the jobs of all runs.

    A job is an item of an `asyncio.Queue` with an open future for its answer. Other items, such as the connections of a
    pool, say nothing about their taker. A worker may send several jobs in one request, so a task that has taken a job of
    another run counts for no step from then on, and the gateway refuses its requests.
    """
    import asyncio

    put, get = asyncio.Queue.put_nowait, asyncio.Queue.get_nowait
    owners: WeakKeyDictionary[Any, str] = WeakKeyDictionary()

    def execution() -> str:
        return (current_step.get() or "").partition("/")[0]

    def futures_in(item: Any) -> list[Any]:
        parts = item if isinstance(item, (tuple, list, dict)) else getattr(item, "__dict__", ())
        first = islice(parts.values() if isinstance(parts, dict) else parts, _JOB_FIELDS_MAX)
        return [part for part in first if isinstance(part, (asyncio.Future, Future))]

    def put_job(self: Any, item: Any) -> None:
        put(self, item)
        if execution():
            owners.update((future, execution()) for future in futures_in(item) if not future.done())

    def get_job(self: Any) -> Any:
        item = get(self)
        if owners and any(owners.get(future, execution()) != execution() for future in futures_in(item)):
            _serves_other_runs.set(True)
        return item

    asyncio.Queue.put_nowait, asyncio.Queue.get_nowait = put_job, get_job  # type: ignore[method-assign,assignment]


def attribute_requests(gateway_url: str) -> None:
    gateway = urlsplit(gateway_url)
    _attribute_sockets((gateway.hostname, gateway.port))
    _attribute_thread_pools()
