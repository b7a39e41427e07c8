"""The functions whose execution was dropped before their end.

Python cannot discard a thread or a coroutine without running its `finally` blocks and the ends of its `with` blocks: the
garbage collector throws `GeneratorExit` into a coroutine. So a dropped function stays in memory, never goes on, and ends
with the process, which leaves by `os._exit`. The node replaces a process that holds too many.
"""

from __future__ import annotations

import os
from contextlib import suppress

_COUNT_MAX = 1_000
"""Of threads or coroutine functions. A thread takes 1 MiB of the 3 GiB that the process may reserve."""
_RESIDENT_BYTES_MAX = 700 * 1024 * 1024
"""The node ends a process at 1 GiB."""

_kept: list[object] = []


def keep(*parts: object) -> None:
    _kept.extend(parts)


def has_any() -> bool:
    return bool(_kept)


def are_too_many() -> bool:
    return len(_kept) >= _COUNT_MAX or (has_any() and _resident_bytes() > _RESIDENT_BYTES_MAX)


def _resident_bytes() -> int:
    """0 on systems other than Linux, where the node does not limit memory either."""
    with suppress(OSError), open("/proc/self/statm", "rb") as sizes:
        return int(sizes.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return 0
