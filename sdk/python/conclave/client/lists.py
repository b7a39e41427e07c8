"""Reads lists that a node collects from several agents. An incomplete list must not look whole."""

from __future__ import annotations

import time
import warnings
from typing import Any, Callable, Iterator

from .nodes import Nodes, path_of

_LIMIT_MAX = 1_000
_PAUSE_S = 0.25


def _read_page(nodes: Nodes, path: str, is_missed: Callable[[str], bool]) -> tuple[dict[str, Any], list[str]]:
    """Asks again while missed agents are silent, up to the timeout. Returns the last page and those agents."""
    deadline = time.monotonic() + nodes.timeout_s
    while True:
        page = nodes.call("GET", path)
        silent = [agent for agent in page.get("silent_agents", ()) if is_missed(agent)]
        if not silent or time.monotonic() + _PAUSE_S >= deadline:
            return page, silent
        # The fault may be that of the node, if it is cut off from the agents.
        nodes.turn()
        time.sleep(_PAUSE_S)


def _warn(text: str) -> None:
    # The frames are this function, its caller in this file, the method of the client, and the user's line.
    warnings.warn(text, RuntimeWarning, stacklevel=4)


def _lacks(silent: list[str]) -> str:
    return f"The list lacks what {', '.join(silent)} did not answer in time. Ask again."


def read_runs(nodes: Nodes, **query: object) -> Iterator[dict[str, Any]]:
    """An agent that stays silent delays one page, and causes one warning."""
    before = None
    given_up: set[str] = set()
    while True:
        page, silent = _read_page(nodes, path_of("runs", **query, before=before), lambda agent: agent not in given_up)
        if silent:
            given_up.update(silent)
            _warn(_lacks(silent))
        yield from page["runs"]
        if (before := page["next"]) is None:
            return


def read_approvals(nodes: Nodes, limit: int | None, keeper: str | None, **query: object) -> list[dict[str, Any]]:
    """The API has no further pages of approvals. `keeper` is the only agent that can have any, if that is known."""
    path = path_of("approvals", **query, limit=_LIMIT_MAX if limit is None else limit)
    page, silent = _read_page(nodes, path, lambda agent: keeper in (None, agent))
    approvals = list(page["approvals"])
    if silent:
        _warn(_lacks(silent))
    if page.get("more") and len(approvals) != limit:
        _warn(f"More approvals wait than the {len(approvals)} of this list. Answer some, or ask for those of one flow.")
    return approvals
