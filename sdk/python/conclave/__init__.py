"""Flows for a Conclave cluster (`flow`), and its client (`connect`)."""

from typing import TYPE_CHECKING, Any

from .durations import Duration
from .errors import Cancelled, ClusterUnreachable, ConclaveError, FinalError, OperationError, RunFailed, StreamRestarted
from .flows import Budget, Flow, Schedule, flow
from .run import Approval, AsyncRun, Run, Signal, StepContext

__all__ = [
    "Approval",
    "AsyncRun",
    "Budget",
    "Cancelled",
    "Client",
    "ClusterUnreachable",
    "ConclaveError",
    "Duration",
    "FinalError",
    "Flow",
    "OperationError",
    "Run",
    "RunFailed",
    "RunHandle",
    "Schedule",
    "Signal",
    "StepContext",
    "StreamRestarted",
    "connect",
    "flow",
]

if TYPE_CHECKING:
    from .client.cluster import Client, connect
    from .client.run_handle import RunHandle
else:

    def __getattr__(name: str) -> Any:
        # The client's imports would double the time in which an executor starts.
        if name not in ("Client", "RunHandle", "connect"):
            raise AttributeError(f"module 'conclave' has no attribute '{name}'")
        from .client import cluster

        return getattr(cluster, name)
