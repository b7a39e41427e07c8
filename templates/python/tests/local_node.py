"""Runs a folder of flows on a real node, for a test. A mock answers the calls of models."""

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from conclave import Client, connect

PROJECT = Path(__file__).parent.parent
CONCLAVE = ["node", str(PROJECT / "node_modules/conclave/bin/conclave.js")]


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@contextmanager
def local_node(folder: str) -> Iterator[Client]:
    """Starts `conclave dev` with a cluster of its own, waits until the code runs, and removes the cluster at the end."""
    # A test must not reach your real cluster or your provider of models.
    for name in list(os.environ):
        if name.startswith(("CONCLAVE_", "OPENAI_")):
            del os.environ[name]

    with tempfile.TemporaryDirectory() as home:
        os.environ["CONCLAVE_HOME"] = home
        port = free_port()
        output = Path(home, "dev.log")
        with output.open("w") as log:
            dev = subprocess.Popen([*CONCLAVE, "dev", str(PROJECT / folder), "--port", str(port)], stdout=log)
        try:
            deadline = time.monotonic() + 120
            while b"Waiting for saves" not in output.read_bytes():
                if dev.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"{folder} does not run:\n{output.read_text('utf-8')}")
                time.sleep(0.1)
            yield connect(f"http://127.0.0.1:{port}", subprocess.check_output([*CONCLAVE, "token"], text=True))
        finally:
            dev.terminate()
            dev.wait()
