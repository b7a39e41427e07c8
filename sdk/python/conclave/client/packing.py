"""Packs a folder of flows as node/features/flows/cli/flow-package.ts does, and reads its flows."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import tokenize
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..errors import ConclaveError

_PACKAGE = Path(__file__).parent.parent
_EXECUTOR = "import sys; sys.path.append(sys.argv[1]); from conclave.executor.program import main; main()"
_MODULES_MAX = 64
_LOADED_WITHIN_S = 30
_NOWHERE = "http://127.0.0.1:0/v1"
_PLACEHOLDERS = {"OPENAI_BASE_URL": _NOWHERE, "OPENAI_API_BASE": _NOWHERE, "OPENAI_API_KEY": "no-key-while-deploying"}
"""Libraries want an address and a key when they are loaded. No program can listen on port 0."""


def _invalid(problem: str) -> ConclaveError:
    return ConclaveError(f"{problem}\nNothing was changed.", "codeInvalid")


def _text_of(file: Path) -> str:
    try:
        with tokenize.open(file) as opened:
            return opened.read()
    except (SyntaxError, UnicodeError) as error:
        raise _invalid(f"{file} cannot be read as Python: {error}.") from None


def pack(folder: Path) -> str:
    if not (folder / "agent.py").is_file():
        raise _invalid(f'{folder} has no agent.py. Flows in TypeScript are deployed with "conclave deploy".')
    names = sorted(name for name in os.listdir(folder) if re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*\.py", name))
    if len(names) > _MODULES_MAX:
        raise _invalid(f"{folder} has more than {_MODULES_MAX} Python files. Join some of them.")
    files = {name: _text_of(folder / name) for name in names}
    return f"_files = {json.dumps(files, ensure_ascii=False, separators=(',', ':'))}\n"


def read_flows(folder: Path, program: str) -> list[dict[str, Any]]:
    """Loads packed code in a process of its own, as a node would. What the code prints goes to the error stream."""
    if not _PACKAGE.is_absolute():
        raise _invalid("A deployed flow has no files of the package conclave, so it cannot deploy others.")
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("OPENAI_", "CONCLAVE_"))}
    order = json.dumps({"type": "load", "protocol": 1, "file": "flows.py", "variables": _PLACEHOLDERS})
    with tempfile.TemporaryDirectory(prefix="conclave-flows-") as directory:
        Path(directory, "flows.py").write_bytes(program.encode())
        command, pipe = [sys.executable, "-c", _EXECUTOR, str(_PACKAGE.parent)], subprocess.PIPE
        with subprocess.Popen(command, cwd=directory, env=variables, stdin=pipe, stdout=pipe, bufsize=0) as process:
            assert process.stdin is not None and process.stdout is not None
            limit = threading.Timer(_LOADED_WITHIN_S, process.kill)
            limit.start()
            try:
                with suppress(BrokenPipeError):
                    process.stdin.write(f"{order}\n".encode())
                line = next((each for each in process.stdout if each.startswith(b'{"type":')), b"{}")
            finally:
                limit.cancel()
                process.kill()
    report = json.loads(line)
    if "flows" in report:
        return list(report["flows"])
    reason = report.get("reason", f"its process has ended, or was not ready after {_LOADED_WITHIN_S} s.")
    raise _invalid(f"{folder / 'agent.py'} cannot be loaded: {reason}")
