"""Applies the package's pure functions to the cases of parsers.test.ts: JSON on the input, and JSON on the output."""

import json
import sys
from types import SimpleNamespace

from conclave.client.run_handle import RunHandle
from conclave.client.server_events import read_events
from conclave.durations import ms_of
from conclave.executor.failures import next_try
from conclave.values import from_json, json_of


def duration(text):
    try:
        return ms_of(text)
    except ValueError:
        return None


def again(case):
    """The error has the form of the named library."""
    error, headers = Exception(), case["headers"]
    if case["library"] == "urllib":
        error.status, error.headers = case["status"], headers
    else:
        error.response = SimpleNamespace(status_code=case["status"], headers=headers)
    if case["library"] == "openai":
        error.status_code = case["status"]
    error.code = case["code"]
    if case["isWrapped"]:
        cause, error = error, RuntimeError()
        error.__cause__ = cause
    return next_try(error, case["tries"], case["failures"], case["retries"], case["nowMs"])


def shown(tries):
    """What a page shows that clears its text when it is told to, and how often it was told."""
    events, page, cleared = [], [], []
    for pieces in tries:
        events += [{"type": "restarted"}] + [{"type": "piece", "text": text} for text in pieces]
    run = RunHandle(None, "flow", "run")
    run._call = lambda *request: {"position": 0}
    run.events = lambda: [{"stream": "1", "name": "s", **each} for each in events + [ENDED]]
    for text in run.text(on_restart=lambda name: cleared.append(page.clear())):
        page.append(text)
    return ["".join(page), len(cleared)]


ENDED = {"type": "ended", "status": "succeeded"}
FUNCTIONS = {
    "duration": duration,
    "events": lambda chunks: [[each.event, each.data, each.id] for each in read_events(map(bytes, chunks))],
    "value": lambda text: json_of(from_json(text), "The value"),
    "again": again,
    "shown": shown,
}
json.dump([FUNCTIONS[sys.argv[1]](case) for case in json.load(sys.stdin.buffer)], sys.stdout)
