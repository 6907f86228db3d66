"""A client for the Control Plane Runtime. `control_plane.worker` serves the actions of a skill."""

from .client import AsyncControlPlane, ControlPlane
from .errors import ControlPlaneError, ExecutionFailed, Refused, StillRunning, Unreachable
from .flows import Outcome, Ticket
from .pausing import PendingCall, pending_calls
from .tools import Tool

__all__ = [
    "AsyncControlPlane",
    "ControlPlane",
    "ControlPlaneError",
    "ExecutionFailed",
    "Outcome",
    "PendingCall",
    "Refused",
    "StillRunning",
    "Ticket",
    "Tool",
    "Unreachable",
    "pending_calls",
]
