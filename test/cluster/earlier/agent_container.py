"""The earlier system's agent container. Prints one line of JSON for everything that happens to it.

For tests, TEST_HEARTBEAT_S shortens the 30 s between heartbeats, and the server listens only at EXTERNAL_IP.
"""

import json
import os
import socket
import sys
import threading
import time
import urllib.parse
from datetime import datetime, timezone
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from manager import CLUSTER, call

AGENT_ID = os.environ.get("AGENT_ID", "unknown")
AGENT_TYPE = os.environ.get("AGENT_TYPE", "trading")
PORT = int(os.environ.get("AGENT_PORT", "8001"))
NAME = os.environ.get("CONTAINER_NAME", socket.gethostname())
ADDRESS = os.environ.get("EXTERNAL_IP") or socket.gethostbyname(socket.gethostname())
METRICS = f"agent:{AGENT_ID}:metrics"
started = time.monotonic()
agents = {}
token = container_id = None


def now():
    return datetime.now(timezone.utc).replace(tzinfo=None).isoformat()


def say(event, **details):
    sys.stdout.write(json.dumps({"event": event, **details}) + "\n")
    sys.stdout.flush()


def read_reply(stream):
    line = stream.readline()
    kind, text = line[:1], line[1:-2].decode()
    if kind == b"-":
        raise RuntimeError(text)
    if kind == b"*":
        return [read_reply(stream) for _ in range(int(text))]
    return stream.read(int(text) + 2)[:-2].decode() if kind == b"$" else text


def redis(*words):
    url = urllib.parse.urlparse(os.environ.get("REDIS_URL", "redis://redis:6379"))
    parts = [str(word).encode() for word in words]
    with socket.create_connection((url.hostname, url.port)) as connection:
        connection.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        return read_reply(connection.makefile("rb"))


def register():
    """After a failure the container runs on unregistered, and never tries again."""
    global token, container_id
    container_id = None
    login = {"email": "admin@trading.system", "password": os.environ["ADMIN_PASSWORD"]}
    status, answer = call("POST", "/api/v1/auth/login", login)
    if status == 200:
        token = answer["access_token"]
        registration = {
            "container_name": NAME,
            "host_address": ADDRESS,
            "api_endpoint": f"http://{ADDRESS}:{PORT}",
            "capabilities": ["agent_runner"],
            "resources": {"cpu_count": os.cpu_count(), "memory_limit": 2 * 1024**3},
            "metadata": {"agent_type": AGENT_TYPE, "agent_id": AGENT_ID, "version": "1.0.0"},
        }
        status, answer = call("POST", f"{CLUSTER}/containers/register", registration, token)
    if status != 200:
        return say("unregistered", status=status, answer=answer)
    container_id = answer["container_id"]
    say("registered", container_id=container_id)


def beat():
    while container_id:
        time.sleep(float(os.environ.get("TEST_HEARTBEAT_S", "30")))
        heartbeat = {
            "container_id": container_id,
            "health_score": 100,
            "resources": {"cpu_usage_percent": 20, "memory_percent": 30},
            "agent_count": len(agents),
            "metadata": {"agent_type": AGENT_TYPE},
        }
        try:
            status, answer = call("POST", f"{CLUSTER}/containers/{container_id}/heartbeat", heartbeat, token)
        except OSError as error:
            status, answer = 0, str(error)
        say("heartbeat", status=status, answer=answer)
        if status == 403:
            register()


def get_health(_):
    return {"status": "healthy", "agent_id": AGENT_ID, "agent_type": AGENT_TYPE}


def get_status(_):
    pairs = redis("HGETALL", METRICS)
    metrics = {**dict(zip(pairs[::2], pairs[1::2])), "uptime_seconds": time.monotonic() - started}
    config = json.loads(os.environ.get("AGENT_CONFIG", "{}"))
    return {**get_health(_), "status": "running", "config": config, "metrics": metrics}


def run_task(task):
    redis("HINCRBY", METRICS, "tasks_completed", 1)
    redis("HSET", METRICS, "last_activity", now())
    say("task", task=task)
    result = {"task_type": task.get("type"), "execution_time": 0, "status": "success", "agent_type": AGENT_TYPE}
    return {"status": "completed", "task_id": task.get("id"), "result": result}


def deploy(order):
    if "agent_type" not in order:
        return {"success": False, "error": "agent_type is missing"}
    agents[order["agent_id"]] = order
    redis("SET", f"agent:{order['agent_id']}:deployment", json.dumps(order))
    say("deployed", order=order)
    return {"success": True, "agent_id": order["agent_id"], "container_id": container_id, "message": "Agent deployed"}


def stop(_):
    say("stopping")
    threading.Timer(2, os._exit, [0]).start()
    return {"message": "Stopping"}


ROUTES = {
    "GET /health": get_health,
    "GET /status": get_status,
    "POST /task": run_task,
    "POST /agents/deploy": deploy,
    "POST /stop": stop,
}


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        route = ROUTES.get(f"{self.command} {self.path}")
        answer = {**route(json.loads(body or "{}")), "timestamp": now()} if route else {"detail": "Not Found"}
        data = json.dumps(answer).encode()
        self.send_response(200 if route else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = answer

    def log_message(self, *_):
        pass


try:
    redis("CLIENT", "SETINFO", "LIB-NAME", "agent")
except RuntimeError:
    pass
redis("PING")
redis("HSET", METRICS, "tasks_completed", 0, "last_activity", now())
register()
server = ThreadingHTTPServer((ADDRESS, PORT), Handler)
threading.Thread(target=beat, daemon=True).start()
say("listening")
server.serve_forever()
