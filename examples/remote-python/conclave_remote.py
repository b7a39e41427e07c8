"""Runs Conclave agents in a program that is no node: copy this file and conclave_agent.py beside yours. No packages."""

import argparse
import base64
import collections
import hashlib
import hmac
import http.client
import http.server
import json
import os
import queue
import secrets
import signal
import socket
import sys
import threading
import traceback
import urllib.error
import urllib.parse
import urllib.request

from conclave_agent import _answer_request, _checked, _dumps

# The largest value of a store, in base64.
MESSAGE_BYTES_MAX = 24 * 1024 * 1024
ENDED_SESSIONS_MAX = 10_000


class Refused(Exception):
    """The call is answered with this HTTP status."""


class Session:
    """One instance of an agent. Each has an object of its own, so a late call of an older one cannot change it."""

    def __init__(self, order, agent):
        self.order = order
        self.agent = agent
        self._last_id = 0
        self._turn = threading.Lock()

    def take(self, message, write):
        """Carries out a request or a notification. `write` gets a task's progress and calls to its store, then the answer."""
        if "method" not in message:
            return self.agent._store._responses.put(message)
        if "id" not in message:
            self.agent.cancel_reason = message["params"].get("reason", "the task was cancelled")
            self.agent._cancelled = message["params"]["task"]
            return
        answer = {"jsonrpc": "2.0", "id": message["id"]}
        with self._turn:
            # Ids grow within a session, so a request that somebody has recorded cannot be played again.
            if message["id"] <= self._last_id:
                raise Refused(409)
            self._last_id = message["id"]
            self.agent._write = lambda ahead: write(_encode(ahead))
            try:
                result = _answer_request(self.agent, message["id"], message["method"], message["params"])
                line = _encode({**answer, "result": result})
                _checked(self.agent, result.get("state"), line.decode())
            except Exception as error:
                traceback.print_exc()
                line = _encode({**answer, "error": {"code": -32000, "message": str(error) or type(error).__name__}})
        write(line)


class Sessions:
    """The latest session of each agent. The order (epoch, number) fences hosts that were replaced."""

    def __init__(self, types):
        self._types = types
        self._lock = threading.Lock()
        self._open = {}
        self._ended = collections.OrderedDict()

    def __len__(self):
        return len(self._open)

    def open(self, name, kind, order):
        if kind not in self._types:
            raise Refused(404)
        with self._lock:
            if order <= self._latest(name):
                raise Refused(409)
            if name in self._open:
                self._open[name].agent._store._end()
            self._open[name] = Session(order, self._types[kind]())
            return self._open[name]

    def get(self, name, order):
        with self._lock:
            if name in self._open and self._open[name].order == order:
                return self._open[name]
            raise Refused(409 if order < self._latest(name) else 410)

    def end(self, name, order):
        with self._lock:
            if name in self._open and self._open[name].order == order:
                self._open[name].agent._store._end()
                self._ended[name] = self._open.pop(name).order
                self._ended.move_to_end(name)
                if len(self._ended) > ENDED_SESSIONS_MAX:
                    self._ended.popitem(last=False)

    def _latest(self, name):
        return self._open[name].order if name in self._open else self._ended.get(name, (0, 0))


class Registration:
    """Keeps the program registered: registers, sends heartbeats, and registers again if the cluster has forgotten it."""

    def __init__(self, types, options, url):
        self.id = None
        self._types = types
        self._nodes = collections.deque(options.nodes.split(","))
        self._token = options.token
        self.about = {
            "name": options.name,
            "capabilities": [*("type:" + kind for kind in types), *options.capability, *["websocket"] * options.websocket],
            "resources": {"cpu_count": os.cpu_count(), "agents": options.agents},
        }
        self._details = {"url": url, "lease_ms": options.lease_ms}
        self._forget()

    def _forget(self):
        # Another cluster counts its epochs anew, and calls that were signed for an earlier registration are void.
        self.id, self.secret, self.sessions = None, secrets.token_urlsafe(32), Sessions(self._types)

    def keep(self, stopping):
        while not stopping.is_set():
            try:
                self._renew()
            except urllib.error.HTTPError as error:
                print(f"the cluster answers {error.code}: {error.read().decode()}", file=sys.stderr)
                if error.code == 404:
                    self._forget()
                elif error.code < 500 and self.id is None:
                    sys.exit(1)
            except OSError as error:
                print(f"no node answers: {error}", file=sys.stderr)
            stopping.wait(self._details["lease_ms"] / 4_000 if self.id else 1)
        if self.id is not None:
            self._call("DELETE", "/" + self.id)

    def _renew(self):
        if self.id is None:
            self.id = self._call("POST", "", {**self.about, **self._details, "secret": self.secret})["id"]
            print(f"registered as {self.id} at {self._details['url']}", flush=True)
        else:
            self._call("POST", f"/{self.id}/heartbeat", {"score": 100, "load": {"agents": len(self.sessions)}})

    def _call(self, method, path, body=None):
        """Asks one node after the other, and begins with the one that answered last."""
        headers = {"Authorization": "Bearer " + self._token, **({"Content-Type": "application/json"} if body else {})}
        for left in reversed(range(len(self._nodes))):
            url = f"{self._nodes[0].rstrip('/')}/api/v1/cluster/registrants{path}"
            request = urllib.request.Request(url, body and _encode(body), headers, method=method)
            try:
                with urllib.request.urlopen(request, timeout=max(2, self._details["lease_ms"] / 4_000)) as answer:
                    return json.load(answer)
            except (OSError, http.client.HTTPException) as error:
                if getattr(error, "code", 500) < 500:
                    raise
                self._nodes.rotate(-1)
                if left == 0:
                    raise OSError(error) from error


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if self.path == "/health":
            registration = self.server.registration
            self._reply(200, _encode({**registration.about, "id": registration.id}))
        else:
            self._serve(self._talk)

    def do_POST(self):
        self._serve(self._post)

    def do_DELETE(self):
        self._serve(self._delete)

    def log_message(self, *_):
        pass

    def _serve(self, act):
        """Refuses every call that the cluster has not signed with the secret of this registration."""
        registration = self.server.registration
        try:
            length = self.headers.get("Content-Length", "0")
            if not length.isdecimal() or int(length) > MESSAGE_BYTES_MAX:
                raise Refused(413)
            body = self.rfile.read(int(length))
            signed = f"{self.command} {self.path}\n".encode() + body
            wanted = hmac.new(registration.secret.encode(), signed, "sha256").hexdigest()
            if not hmac.compare_digest(wanted.encode(), self.headers.get("Conclave-Signature", "").encode()):
                raise Refused(401)
            url = urllib.parse.urlsplit(self.path)
            query = dict(urllib.parse.parse_qsl(url.query))
            name = urllib.parse.unquote(url.path.rpartition("/")[2])
            act(registration.sessions, name, query["type"], (int(query["epoch"]), int(query["session"])), body)
        except Refused as refused:
            self.close_connection = True
            self._reply(refused.args[0])
        except OSError:
            self.close_connection = True

    def _reply(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def _delete(self, sessions, name, _kind, order, _body):
        sessions.end(name, order)
        self._reply(204)

    def _post(self, sessions, name, kind, order, body):
        message = json.loads(body)
        session = sessions.open(name, kind, order) if message.get("method") == "describe" else sessions.get(name, order)
        head = [b"HTTP/1.1 200 OK\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n"]

        def write(line):
            self.wfile.write(b"%s%x\r\n%s\n\r\n" % (head.pop() if head else b"", len(line) + 1, line))

        session.take(message, write)
        if head:
            self._reply(204)
        else:
            self.wfile.write(b"0\r\n\r\n")

    def _talk(self, sessions, name, kind, order, _body):
        """Serves a session over a WebSocket (RFC 6455). This thread reads on, so that a running task hears `cancel`."""
        session = sessions.open(name, kind, order)
        key = self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        self.send_response(101)
        self.send_header("Upgrade", "websocket")
        self.send_header("Connection", "Upgrade")
        self.send_header("Sec-WebSocket-Accept", base64.b64encode(hashlib.sha1(key.encode()).digest()).decode())
        self.end_headers()
        self.close_connection = True
        requests = queue.Queue()
        threading.Thread(target=self._work, args=(session, requests), daemon=True).start()
        try:
            for message in map(json.loads, iter(self._read_frame, None)):
                sessions.get(name, order)
                if "id" in message and "method" in message:
                    requests.put(message)
                else:
                    session.take(message, None)
        except Refused:
            pass
        finally:
            requests.put(None)
            sessions.end(name, order)

    def _work(self, session, requests):
        try:
            for message in iter(requests.get, None):
                session.take(message, self._write_frame)
        except (OSError, ValueError):
            pass  # The node has closed the connection.

    def _read_frame(self):
        """The next message, or None at the end. A node sends each as one masked text frame, and no pings."""
        head = self.rfile.read(2)
        if len(head) < 2 or head[0] != 0x81:
            return None
        length = head[1] & 0x7F
        if length >= 126:
            length = int.from_bytes(self.rfile.read(2 if length == 126 else 8), "big")
        if length > MESSAGE_BYTES_MAX:
            return None
        mask = (self.rfile.read(4) * (length // 4 + 1))[:length]
        data = self.rfile.read(length)
        if len(data) < length:
            return None
        return (int.from_bytes(data, "big") ^ int.from_bytes(mask, "big")).to_bytes(length, "big")

    def _write_frame(self, data):
        size = len(data)
        marker, digits = (size, 0) if size < 126 else (126, 2) if size < 65_536 else (127, 8)
        self.wfile.write(bytes([0x81, marker]) + (size.to_bytes(digits, "big") if digits else b"") + data)


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 256


def _encode(message):
    return _dumps(message).encode()


def _options():
    parser = argparse.ArgumentParser(
        description="Registers with a cluster, with the token in CONCLAVE_TOKEN. Without --nodes it waits to be discovered, "
        "and accepts calls that are signed with CONCLAVE_AGENT_SECRET."
    )
    parser.add_argument("--nodes", default="", help="addresses of the API of some nodes, with commas between them")
    parser.add_argument("--name", default=socket.gethostname())
    parser.add_argument("--host", default="127.0.0.1", help="address at which the nodes reach this program")
    parser.add_argument("--port", type=int, default=0)
    parser.add_argument("--capability", action="append", default=[])
    parser.add_argument("--agents", type=int, default=100, help="how many agents it takes")
    parser.add_argument("--lease-ms", type=int, default=10_000)
    parser.add_argument("--websocket", action="store_true", help="be called over WebSockets, not over HTTP")
    options = parser.parse_args()
    needed = "CONCLAVE_TOKEN" if options.nodes else "CONCLAVE_AGENT_SECRET"
    options.token = os.environ.get(needed) or parser.error(needed + " is not set")
    return options


def serve(types):
    """Runs agents until SIGTERM or Ctrl-C, and then deregisters. `types`: a subclass of `Agent` for each type's name."""
    options = _options()
    server = Server((options.host, options.port), Handler)
    server.registration = Registration(types, options, f"http://{options.host}:{server.server_port}")
    if not options.nodes:
        server.registration.secret = options.token
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stopping = threading.Event()
    for name in (signal.SIGTERM, signal.SIGINT):
        signal.signal(name, lambda *_: stopping.set())
    if options.nodes:
        server.registration.keep(stopping)
    else:
        stopping.wait()
