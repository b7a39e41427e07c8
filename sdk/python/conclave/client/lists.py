"""Reads lists that a node collects from several agents. While one is silent, the node answers 503 and is asked again."""

from __future__ import annotations

import warnings
from typing import Any, Iterator

from .nodes import Nodes, path_of

_LIMIT_MAX = 1_000


def read_runs(nodes: Nodes, **query: object) -> Iterator[dict[str, Any]]:
    before = None
    while True:
        page = nodes.call("GET", path_of("runs", **query, before=before))
        yield from page["runs"]
        if (before := page["next"]) is None:
            return


def read_approvals(nodes: Nodes, limit: int | None, **query: object) -> list[dict[str, Any]]:
    """The API has no further pages of approvals."""
    page = nodes.call("GET", path_of("approvals", **query, limit=_LIMIT_MAX if limit is None else limit))
    approvals = list(page["approvals"])
    if page.get("more") and len(approvals) != limit:
        text = f"More approvals wait than the {len(approvals)} of this list. Answer some, or ask for those of one flow."
        # The frames are this function, the method of the client, and the user's line.
        warnings.warn(text, RuntimeWarning, stacklevel=3)
    return approvals
