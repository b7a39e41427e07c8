"""Libraries read their key once and know nothing of steps, so requests to the gateway get the step's header here."""

from __future__ import annotations

import importlib.util
import sys
from functools import partial, wraps
from typing import Any, Callable
from urllib.parse import urlsplit

from .surroundings import current_step

_HEADER = "x-conclave-step"


def _mark_http_client(gateway: str, module: Any) -> None:
    """urllib, urllib3 and requests send through this module."""
    target, original = urlsplit(gateway), module.HTTPConnection.putrequest

    @wraps(original)
    def putrequest(self: Any, method: str, url: str, *args: Any, **options: Any) -> None:
        original(self, method, url, *args, **options)
        step = current_step.get()
        if step and (self.host, self.port) == (target.hostname, target.port) and url.startswith(target.path):
            self.putheader(_HEADER, step)

    module.HTTPConnection.putrequest = putrequest


def _mark_httpx(gateway: str, module: Any) -> None:
    def mark(request: Any) -> Any:
        step = current_step.get()
        if step and str(request.url).startswith(gateway):
            request.headers[_HEADER] = step
        return request

    send, send_async = module.Client.send, module.AsyncClient.send

    @wraps(send)
    def marked(self: Any, request: Any, **options: Any) -> Any:
        return send(self, mark(request), **options)

    @wraps(send_async)
    async def marked_async(self: Any, request: Any, **options: Any) -> Any:
        return await send_async(self, mark(request), **options)

    module.Client.send, module.AsyncClient.send = marked, marked_async


def _mark_thread_pools(module: Any) -> None:
    """The threads of a pool do not inherit context variables, and work for one step after another."""
    original = module.ThreadPoolExecutor.submit

    def in_step(step: str | None, work: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
        before = current_step.set(step)
        try:
            return work(*args, **options)
        finally:
            current_step.reset(before)

    @wraps(original)
    def submit(self: Any, work: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
        return original(self, in_step, current_step.get(), work, *args, **options)

    module.ThreadPoolExecutor.submit = submit


class _AfterImport:
    """Changes a module when the code imports it, so that an executor loads no library that the code does not use."""

    def __init__(self, changes: dict[str, Callable[[Any], None]]) -> None:
        self._changes = changes
        self._looking_for: set[str] = set()

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> Any:
        if name not in self._changes or name in self._looking_for:
            return None
        self._looking_for.add(name)
        try:
            spec: Any = importlib.util.find_spec(name)
        finally:
            self._looking_for.discard(name)
        if spec is not None and spec.loader is not None:
            spec.loader = _ChangingLoader(spec.loader, self._changes[name])
        return spec


class _ChangingLoader:
    def __init__(self, loader: Any, change: Callable[[Any], None]) -> None:
        self._loader = loader
        self._change = change

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        try:
            self._change(module)
        except AttributeError:
            # A module of the folder may have the name of a library.
            pass


def mark_requests(gateway: str) -> None:
    changes: dict[str, Callable[[Any], None]] = {
        "http.client": partial(_mark_http_client, gateway),
        "httpx": partial(_mark_httpx, gateway),
        "concurrent.futures.thread": _mark_thread_pools,
    }
    for name in [name for name in changes if name in sys.modules]:
        changes.pop(name)(sys.modules[name])
    sys.meta_path.insert(0, _AfterImport(changes))
