"""Errors raised by both clients. Each has a stable code and an actionable message."""

from collections.abc import Mapping, Sequence
from typing import Any

from .operations import ExecutionRecord, Finding


class ControlPlaneError(Exception):
    """The base class of all errors in this package."""

    def __init__(self, code: str, message: str, *, status: int | None = None, findings: Sequence[Finding] = ()) -> None:
        self.code = code
        self.message = message
        # The HTTP status, if the API rejected the request.
        self.status = status
        # Every problem found in the request, each with its path.
        self.findings = list(findings)
        lines = [f"{finding['path'] or '/'}: {finding['message']} ({finding['code']})" for finding in self.findings]
        # A single finding is often already part of the message.
        is_said = len(self.findings) == 1 and self.findings[0]["message"] in message
        super().__init__("\n  ".join([f"{code}: {message}", *([] if is_said else lines)]))


class Refused(ControlPlaneError):
    """The API rejected the request."""


class Unreachable(ControlPlaneError):
    """The control plane did not respond within the client's retry period (`patience`)."""

    def __init__(self, message: str) -> None:
        super().__init__("UNREACHABLE", message)


class StillRunning(ControlPlaneError, TimeoutError):
    """The wait timed out while the execution was still running. You can wait for it again."""

    def __init__(self, execution_id: str, waits_for: Sequence[str]) -> None:
        self.execution_id = execution_id
        # What the execution is waiting for, such as `approval` when it needs votes.
        self.waits_for = list(waits_for)
        reason = f" and is waiting for: {', '.join(waits_for)}" if waits_for else ""
        super().__init__("STILL_RUNNING", f"execution {execution_id} has not finished{reason}")


class ExecutionFailed(ControlPlaneError):
    """The execution finished unsuccessfully, or its plan was rejected."""

    def __init__(self, execution: ExecutionRecord, outputs: Mapping[str, Any]) -> None:
        self.execution = execution
        # The outputs of the steps that completed before the failure.
        self.outputs = dict(outputs)
        # The steps with an unknown outcome: their effect may have occurred.
        self.may_have_been_done = execution.get("mayHaveBeenDone", [])
        failure = execution.get("failure", {"code": execution["status"]})
        findings = execution.get("findings", [])
        message = failure.get("message", f"execution {execution['executionId']} is {execution['status']}")
        if len(findings) > 1:
            message = f"the plan has {len(findings)} errors"
        super().__init__(failure["code"], message, findings=findings)
