"""Selects the areas of the system tests, which are the modules of the crate `system`, that a change can affect.

Every system test runs the one binary that contains all crates, so dependencies would select them all. This table lists
what each area exists to check. A source of the binary that it does not list selects every area.
"""

import re
from fnmatch import fnmatchcase

from changes import SYSTEM_TESTS, Change
from harness import ROOT

TESTS = "shared/testing/system/tests/system"
CLI = "shared/tools/controlplane/src"
UP = "shared/tools/local/src/up"


def commands(names: str) -> list[str]:
    return [f"{CLI}/commands/{name}[./]*" for name in names.split()]


def adapters(names: str) -> list[str]:
    return [f"services/adapters/{name}/*" for name in names.split()]


COVERED = {
    "agents": [*adapters("mcp bridge"), *commands("mcp bridge skill"), "services/gateway/*",
               "shared/tools/local/src/gateway_*", "shared/tools/local/src/follower.rs"],
    "api": [*commands("ask inbox"), "shared/core/apidocs/*", "services/gateway/src/proxy.rs"],
    "audit": [*commands("access events evidence replay report trace"), "shared/tools/audit/*",
              "shared/runtime/replay/*"],
    "benchmark": ["shared/tools/bench/*"],
    "caller_steps": [*commands("task skill")],
    # Its reference pages contain the help of every command.
    "commands": [f"{CLI}/commands/*", f"{CLI}/help.rs", *adapters("hook"), "shared/tools/bench/*",
                 "shared/core/spreadsheet/*", "shared/core/apidocs/*"],
    "deployment": [*commands("cluster doctor incident install service up"), "shared/tools/ops/*",
                   "shared/tools/local/src/demo*", "shared/runtime/telemetry/*", "shared/runtime/warehouse/*",
                   "services/notifier/*"],
    "drafts": [*adapters("drafter"), *commands("drafter"), f"{UP}/drafter.rs"],
    "gateway": ["services/gateway/*", *adapters("console bridge"), f"{UP}/connections.rs", "shared/core/rules/*",
                f"{UP}/runner.rs", "shared/tools/local/src/runner*", "shared/tools/project/src/export*"],
    "hook": [*adapters("hook"), *commands("hook"), "shared/core/shell/*"],
    "people": [*commands("hold login schedule user workspace"), "shared/tools/ops/src/users*"],
    "policies": [*commands("approvals execution intent log plan policy skill"), "shared/core/offline/*",
                 "shared/core/masking/*", "shared/core/summary/*", "shared/tools/local/src/skill_project*"],
    "projects": [*adapters("bridge channels"), *commands("bridge log project service status up"), f"{UP}/project*",
                 "shared/tools/local/src/runner*", "shared/tools/ops/src/doctor/runners.rs",
                 f"{UP}/runner.rs", "shared/tools/local/src/follower.rs",
                 "shared/tools/project/*", "shared/core/rules/*", "shared/core/offline/*", "services/notifier/*"],
    "released": [*commands("restore"), "shared/runtime/replay/*", "shared/runtime/storage/*",
                 "shared/runtime/erasure/*", "shared/tools/ops/src/backup*", f"{UP}/stor*"],
    "storage": [*commands("backup erase erasure hold restore retention"), f"{UP}/stor*", f"{UP}/erasure*",
                f"{UP}/saved_settings*", "shared/runtime/erasure/*", "shared/runtime/storage/*", "shared/tools/ops/*"],
    "tasks": [*adapters("mcp"), *commands("task")],
}  # fmt: skip


def selected(change: Change) -> set[str]:
    areas: set[str] = set()
    for path in change.system_sources:
        if path.startswith(f"{TESTS}/"):
            found = users_of(re.split("[./]", path.removeprefix(f"{TESTS}/"))[0])
        else:
            found = {area for area, patterns in COVERED.items() if any(fnmatchcase(path, it) for it in patterns)}
        areas |= found or set(COVERED)
    return areas


def users_of(module: str) -> set[str]:
    """Returns an area with the areas that import its helpers, or nothing if the module is not an area."""
    if module not in COVERED:
        return set()
    users = {module}
    for area in COVERED:
        files = [ROOT / TESTS / f"{area}.rs", *(ROOT / TESTS / area).rglob("*.rs")]
        if any(re.search(rf"\bcrate::(\{{[^;]*\s|\{{)?{module}::", file.read_text()) for file in files):
            users.add(area)
    return users


def filterset(change: Change) -> str:
    """Returns the Rust tests that a change can affect, as a filter for nextest."""
    parts = [f"package(={name})" for name in sorted(change.tested - {SYSTEM_TESTS})]
    if areas := sorted(selected(change)):
        parts.append(f"(package(={SYSTEM_TESTS}) & test(/^({'|'.join(areas)})::/))")
    return " | ".join(parts) or "none()"
