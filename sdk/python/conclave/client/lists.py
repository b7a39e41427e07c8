"""Reads lists that a node collects from several agents. An incomplete list must not look whole."""

from __future__ import annotations

import warnings
from typing import Any, Iterator

from .nodes import Nodes, path_of

_LIMIT_MAX = 1_000


def _warn(text: str) -> None:
    # The frames are this function, its caller in this file, the method of the client, and the user's line.
    warnings.warn(text, RuntimeWarning, stacklevel=4)


def _lacks(silent: list[str]) -> str:
    return f"The list is incomplete: {', '.join(silent)} did not answer in time. Ask again."


def read_runs(nodes: Nodes, **query: object) -> Iterator[dict[str, Any]]:
    """An agent that stays silent causes one warning for all pages."""
    before = None
    named: set[str] = set()
    while True:
        page = nodes.call("GET", path_of("runs", **query, before=before))
        if silent := [agent for agent in page.get("silent_agents", ()) if agent not in named]:
            named.update(silent)
            _warn(_lacks(silent))
        yield from page["runs"]
        if (before := page["next"]) is None:
            return


def read_approvals(nodes: Nodes, limit: int | None, only_agent: str | None, **query: object) -> list[dict[str, Any]]:
    """The API has no further pages of approvals. `only_agent`: no other agent can have any."""
    page = nodes.call("GET", path_of("approvals", **query, limit=_LIMIT_MAX if limit is None else limit))
    approvals = list(page["approvals"])
    if silent := [agent for agent in page.get("silent_agents", ()) if only_agent in (None, agent)]:
        _warn(_lacks(silent))
    if page.get("more") and len(approvals) != limit:
        _warn(f"More approvals wait than the {len(approvals)} of this list. Answer some, or ask for those of one flow.")
    return approvals
