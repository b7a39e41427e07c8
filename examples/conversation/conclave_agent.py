"""What a Conclave agent in Python 3 needs: copy this file beside your agent.py. No packages."""

import base64
import collections
import json
import os
import queue
import re
import sys
import threading
import time
import traceback
from itertools import chain

# A larger state or result travels in parts of this size, if the node offers that.
PART_BYTES = 128 * 1024
# The node drops further values, and ends an agent that floods it with them.
_PROGRESS_PER_S_MAX = 100
# How JSON writes a key that is a number, a bool or None.
_CONVERTED_KEY = re.compile(r'"(?:[-0-9][-+.e0-9]*|true|false|null)":')
_CONTAINERS = (dict, list, tuple)
_RESTORED_TYPES = {dict, list, str, int, float, bool, type(None)}

Row = collections.namedtuple("Row", "key value")


class StoreError(Exception):
    """The node has refused a read of the store."""


class Store:
    """
    The agent's rows, on disk and in the order of their keys. A key is a string, or a tuple of strings and numbers. A value is
    JSON or bytes, up to 16 MiB. A task reads its own writes, and they are gone if it is refused. Writes do not wait for the node:
    one that it cannot keep refuses the task. For `init`, `handle`, `migrate` and `rollback`.
    """

    def __init__(self, agent):
        self._agent = agent
        # Id of the node's request that the agent works on.
        self._request = None
        self._is_offered = False
        self._responses = queue.SimpleQueue()
        self._calls = 0
        self._lock = threading.Lock()

    def get(self, key, default=None):
        row = self._call("get", {"key": key})
        return default if row is None else _value_of(row)

    def put(self, key, value):
        is_bytes = isinstance(value, (bytes, bytearray, memoryview))
        data = bytes(value) if is_bytes else _dumps(value).encode("ascii")
        with self._lock:
            if len(data) <= PART_BYTES:
                return self._send("put", {"key": key, **({"bytes": _base64(data)} if is_bytes else {"value": value})})
            # A key that is no JSON must not leave parts behind.
            _dumps(key)
            for at in range(0, len(data), PART_BYTES):
                self._send("part", {"bytes": _base64(data[at : at + PART_BYTES])})
            self._send("put", {"key": key, "parts": "bytes" if is_bytes else "value"})

    def delete(self, key):
        with self._lock:
            self._send("delete", {"key": key})

    def list(self, *, prefix=None, start=None, end=None, after=None, reverse=False, limit=None):
        """
        Returns a list of `Row`. `prefix`: the first parts of the keys or, as a string, the beginning of the first part. `start` is
        included and `end` is not. `after`: the last key of the previous page.
        """
        rows = []
        while True:
            left = None if limit is None else limit - len(rows)
            page = self._call("list", _given(prefix=prefix, start=start, end=end, after=after, reverse=reverse, limit=left))
            rows += (Row(row["key"] if isinstance(row["key"], str) else tuple(row["key"]), _value_of(row)) for row in page["rows"])
            if not page["more"]:
                return rows
            after = rows[-1].key

    def delete_range(self, *, prefix=None, start=None, end=None):
        with self._lock:
            self._send("deleteRange", _given(prefix=prefix, start=start, end=end))

    def _send(self, method, params, **more):
        if not self._is_offered:
            raise StoreError("this node has no store for agents. Upgrade it")
        if self._request is None:
            raise StoreError("the store can be used only while init, handle, migrate or rollback runs")
        params = {"request": self._request, **params}
        self._agent._write({"jsonrpc": "2.0", "method": "store." + method, "params": params, **more})

    def _call(self, method, params):
        with self._lock:
            self._calls += 1
            self._send(method, params, id=self._calls)
            response = self._responses.get()
            # An earlier call may have been interrupted, as by a signal.
            while response is not None and response["id"] != self._calls:
                response = self._responses.get()
            if response is None:
                self._end()
                raise StoreError("the node has ended this instance of the agent")
        if "error" in response:
            raise StoreError(response["error"]["message"])
        return response["result"]

    def _end(self):
        self._responses.put(None)


def _given(**options):
    return {name: value for name, value in options.items() if value is not None}


def _value_of(row):
    return base64.b64decode(row["bytes"]) if "bytes" in row else row["value"]


class Agent:
    """One agent. Overwrite `init` and `handle`; keep the state in `self.state`."""

    # "json": the state has dicts with strings as keys, lists, strings and numbers. "base64": overwrite `checkpoint` and `restore`.
    state_form = "json"
    _has_parts = False
    _progress_count = 0
    _progress_until_s = float("-inf")

    def __init__(self):
        self.state = None
        # "agent", "type" and "epoch": a fencing token that outside systems can compare. It may grow from task to task.
        self.context = {}
        # Of the task that runs: the same at every try, so that an outside system knows what it was given before.
        self.task_id = None
        # Of the task that runs, if it is traced: the W3C headers "traceparent" and perhaps "tracestate". Empty otherwise.
        self.trace_headers = {}
        self._cancelled = None
        # Once `cancelled` is true: why, such as the limit that the task has exceeded.
        self.cancel_reason = None
        self._write = lambda message: None
        self._send = []
        self._timers = []
        self.store = self._store = Store(self)

    @property
    def cancelled(self):
        """Whether the task that runs is to be given up: a long one looks now and then, and raises an exception."""
        return self.task_id is not None and self._cancelled == self.task_id

    def progress(self, value):
        """Reports progress to the callers that wait for the task. Values above 64 KiB, or beyond 100 a second, are dropped."""
        # Once: a thread of the agent may tell something while its task ends.
        task_id = self.task_id
        if task_id is None:
            return
        now_s = time.monotonic()
        if now_s >= self._progress_until_s:
            self._progress_count, self._progress_until_s = 0, now_s + 1
        self._progress_count += 1
        if self._progress_count <= _PROGRESS_PER_S_MAX:
            self._write({"jsonrpc": "2.0", "method": "progress", "params": {"task": task_id, "value": value}})

    def send(self, to, task, **more):
        """
        Gives a task to another agent once this one's task is done and cannot be lost; it takes effect there once. `to`: a
        name, {"type": …, "key": …} or {"topic": …}. `more`: `priority`, `key`, `ttlMs`: the deadline, and `reply`: anything,
        which comes back as the task {"reply": …, "ok": …, "result" or "error": …}.
        """
        self._send.append({"to": to, "task": task, **more})

    def set_timer(self, name, task, after_ms=None, at_ms=None, every_ms=None):
        """Gives this agent a task later, on whatever node it is then. One of the same name makes way."""
        times = {"afterMs": after_ms, "atMs": at_ms, "everyMs": every_ms}
        self._timers.append({"name": name, "task": task, **{key: ms for key, ms in times.items() if ms is not None}})

    def cancel_timer(self, name):
        self._timers.append({"name": name, "cancel": True})

    def init(self):
        """The state of a new agent. An exception means that the agent cannot start."""
        return {}

    def handle(self, task):
        """Takes one task and returns its result. An exception refuses the task: the state goes back to before it."""
        raise NotImplementedError("handle")

    def merge(self, base, theirs, both):
        """
        Takes what a branch came to into `self.state`. `base`: the state where they parted; `both`: ids of tasks that both sides
        did. Left as it is, or with an exception, the branch is kept beside the agent as a fork.
        """
        raise NotImplementedError("merge")

    def checkpoint(self):
        """The state as it is kept: JSON, or bytes where `state_form` says so."""
        return self.state

    def restore(self, kept):
        """The reverse of `checkpoint`: returns the state."""
        return kept

    def migrate(self, kept, versions):
        """
        In place of `restore` where an older version of this code kept it: returns the state. `versions`: {"from": 1, "to": 2}.
        Left as it is, the state is taken as it was kept.
        """
        raise NotImplementedError("migrate")

    def rollback(self, state, versions):
        """
        For when this code is taken back: returns what the older version, `versions["to"]`, would have kept of this state. Left as it
        is, an agent whose state was migrated, and that has done tasks since, stays on this version.
        """
        raise NotImplementedError("rollback")


def run(agent):
    """Talks with the node until it closes the input. From this call on, what is printed goes to the log."""
    answers = os.fdopen(os.dup(1), "w", encoding="utf-8", newline="\n")
    # A print must not be taken for an answer. Code that runs before this, such as an import, has to print to sys.stderr.
    os.dup2(2, 1)
    sys.stdout = sys.stderr
    # A child process must not read requests. A forked one closes sys.stdin, and would wait for the reader's lock forever.
    lines = os.fdopen(os.dup(0), "rb")
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    # pickle looks for the classes of agent.py in the module __main__, which on a node is the program that loads agent.py.
    caller = sys._getframe(1).f_globals
    if caller.get("__name__") == "__main__":
        for name, value in list(caller.items()):
            vars(sys.modules["__main__"]).setdefault(name, value)

    def write(line):
        answers.write(line + "\n")
        answers.flush()

    agent._write = lambda message: write(_dumps(message))
    parts = _Parts(agent)
    requests = queue.Queue()
    threading.Thread(target=_read, args=(agent, lines, requests), daemon=True).start()
    for request, received in iter(requests.get, None):
        try:
            result = parts.answer(request["id"], request["method"], request.get("params", {}), received)
            write('{"jsonrpc":"2.0","id":%s,"result":%s}' % (_dumps(request["id"]), result))
        except Exception as error:
            traceback.print_exc()
            message = str(error) or type(error).__name__
            agent._write({"jsonrpc": "2.0", "id": request["id"], "error": {"code": -32000, "message": message}})


def _read(agent, lines, requests):
    """Beside the agent, so that a task hears that it is cancelled while it runs. Only one request waits at a time."""
    received = []
    for line in lines:
        request = json.loads(line)
        if "method" not in request:
            agent._store._responses.put(request)
        elif "id" in request:
            requests.put((request, received))
            received = []
        elif request.get("method") == "part":
            received.append(base64.b64decode(request["params"]["bytes"]))
        elif request.get("method") == "cancel":
            agent.cancel_reason = request["params"].get("reason", "the task was cancelled")
            agent._cancelled = request["params"]["task"]
    agent._store._end()
    requests.put(None)


class _Parts:
    """Carries large states and results in parts. Of a large state, only the bytes that have changed are sent."""

    def __init__(self, agent):
        self._agent = agent
        # The last state as it is stored, if it went in parts.
        self._stored = b""

    def answer(self, request, method, params, received):
        """Carries out a request, and sends the parts of its answer. Returns the rest of the answer as JSON."""
        agent = self._agent
        is_in_parts = method in ("restore", "migrate", "rollback") and "state" not in params
        if received:
            self._stored = b"".join(received)
            received.clear()
        if is_in_parts:
            params = {**params, "state": self._stored if agent.state_form == "base64" else json.loads(self._stored)}
        answer = _answer_request(agent, request, method, params)
        if method == "describe" and params.get("parts"):
            answer["parts"] = agent._has_parts = True
        if method == "restore" and is_in_parts:
            return "{}"
        if method in ("describe", "ping", "restore"):
            return _dumps(answer)
        if not agent._has_parts:
            return _checked(agent, answer["state"], _dumps(answer))
        # Everything is encoded first: after an exception the node asks for the state before.
        state = answer.pop("state")
        stored = state if agent.state_form == "base64" else _checked(agent, state, _dumps(state)).encode("ascii")
        fields = {name: _dumps(value) for name, value in answer.items()}
        if len(fields.get("result", "")) > PART_BYTES:
            self._send("result", fields.pop("result").encode("ascii"))
        fields.update(self._send_state(stored, self._stored if method in ("handle", "merge") else b""))
        return "{%s}" % ",".join('"%s":%s' % field for field in fields.items())

    def _send_state(self, stored, before):
        if len(stored) <= PART_BYTES:
            self._stored = b""
            is_bytes = self._agent.state_form == "base64"
            return {"state": _dumps(_base64(stored)) if is_bytes else stored.decode("ascii")}
        shorter = min(len(before), len(stored))
        head = _common(shorter, lambda at, end: before[at:end] == stored[at:end])
        tail = _common(shorter - head, lambda at, end: before[-end : -at or None] == stored[-end : -at or None])
        self._send("state", memoryview(stored)[head : len(stored) - tail])
        self._stored = stored
        return {"change": _dumps({"head": head, "tail": tail})}

    def _send(self, of, data):
        for at in range(0, len(data), PART_BYTES):
            params = {"of": of, "bytes": _base64(data[at : at + PART_BYTES])}
            self._agent._write({"jsonrpc": "2.0", "method": "part", "params": params})


def _common(most, is_same):
    """The number of bytes, up to `most`, in which two states agree. It compares blocks, since a loop over bytes is slow."""
    at = 0
    for step in (65536, 256, 1):
        while at + step <= most and is_same(at, at + step):
            at += step
    return at


def _dumps(value):
    """Raises ValueError for a key that JSON would turn into a string."""
    text = json.dumps(value, allow_nan=False, separators=(",", ":"))
    for level in _levels(value) if _CONVERTED_KEY.search(text) else ():
        keys = list(chain.from_iterable(each for each in level if isinstance(each, dict)))
        if not all(issubclass(kind, str) for kind in set(map(type, keys))):
            key = next(key for key in keys if not isinstance(key, str))
            raise ValueError(f"a dict has the key {key!r}, which JSON would turn into a string. Use strings as keys")
    return text


def _checked(agent, state, text):
    """
    Returns `text`, JSON that contains `state`. Raises ValueError for a part that a restore would turn into another type,
    such as a tuple or a defaultdict, unless the agent has a `restore` of its own.
    """
    for level in _levels(state) if type(agent).restore is Agent.restore else ():
        for kind in set(map(type, level)) - _RESTORED_TYPES:
            advice = "Use dicts, lists, strings and numbers, or convert it back in `restore`"
            raise ValueError(f"the state has a {kind.__name__}, which a restore would turn into another type. {advice}")
    return text


def _levels(value):
    """The parts of a value that has no cycle, level by level, so that most loops run in C."""
    level = [value]
    while level:
        yield level
        containers = (each for each in level if isinstance(each, _CONTAINERS))
        level = list(chain.from_iterable(each.values() if isinstance(each, dict) else each for each in containers))


def _base64(data):
    return base64.b64encode(data).decode("ascii")


def _answer_request(agent, request, method, params):
    """Like `_answer`, with the store for those methods that have it."""
    store = agent._store
    store._request = request if method in ("init", "handle", "migrate", "rollback") else None
    try:
        answer = _answer(agent, method, params)
    finally:
        store._request = None
    if method == "describe" and params.get("store"):
        answer["store"] = store._is_offered = True
    return answer


def _answer(agent, method, params):
    if method == "describe":
        can = {name: getattr(type(agent), name) is not getattr(Agent, name) for name in ("merge", "migrate", "rollback")}
        return {"protocol": 1, "state": agent.state_form, "epochs": True, **can}
    if method == "ping":
        return {}
    if method == "init":
        agent.context = params["context"]
        agent.state = agent.init()
        return {"state": _kept(agent)}
    if method == "restore":
        agent.context = params["context"]
        agent.state = _restored(agent, params["state"])
        return {"state": params["state"]}
    if method == "migrate":
        agent.context = params["context"]
        agent.state = agent.migrate(_decoded(agent, params["state"]), _versions(params))
        return {"state": _kept(agent)}
    if method == "rollback":
        agent.context = params["context"]
        before = agent.rollback(_restored(agent, params["state"]), _versions(params))
        return {"state": _encoded(agent, before)}
    if "epoch" in params:
        agent.context = {**agent.context, "epoch": params["epoch"]}
    if method == "merge":
        base, theirs = (_restored(agent, params[name]) for name in ("base", "theirs"))
        agent.merge(base, theirs, params["both"])
        return {"state": _kept(agent)}
    if method == "handle":
        agent.task_id = params["id"]
        agent.trace_headers = {name: params[name] for name in ("traceparent", "tracestate") if name in params}
        agent._send, agent._timers = [], []
        try:
            result = agent.handle(params["task"])
        finally:
            agent.task_id = agent._cancelled = None
            agent.trace_headers = {}
        leads = {"send": agent._send, "timers": agent._timers}
        return {"result": result, "state": _kept(agent), **{key: list for key, list in leads.items() if list}}
    raise ValueError("unknown method " + method)


def _versions(params):
    return {"from": params["from"], "to": params["to"]}


def _restored(agent, kept):
    return agent.restore(_decoded(agent, kept))


def _kept(agent):
    return _encoded(agent, agent.checkpoint())


def _decoded(agent, kept):
    return base64.b64decode(kept) if agent.state_form == "base64" and isinstance(kept, str) else kept


def _encoded(agent, kept):
    if agent.state_form != "base64":
        return kept
    # A copy, unless it is `bytes`: the next task may change a bytearray.
    return (kept if isinstance(kept, bytes) else bytes(memoryview(kept))) if agent._has_parts else _base64(kept)
