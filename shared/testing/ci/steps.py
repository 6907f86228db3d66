"""Every check, its tier, and the changes that can affect it."""

import enum
import tomllib
from collections.abc import Callable
from dataclasses import dataclass

import areas
from changes import Change
from harness import ROOT
from scheduler import Load, Step

CHECK = "python3 shared/testing/check"
# Every Cargo command selects the same packages and features. Any difference would compile crates again.
SELECTION = "--locked --workspace --features failpoints"
NEXTEST = f'"$({CHECK}/dependencies.py cargo-nextest)" nextest'
COMPILED = "python3 shared/testing/ci/compiled.py"
CONSOLE = ("services/adapters/console/*", "shared/sdk/typescript/src/operations.ts", "*/check/console.py")
GATE_SEEDS = 200
FULL_SEEDS = 2000
GATE_ROUTES = "--route mcp-stdio --route hook --route task --route http"
# The end-to-end checks of the gate. Each is short, and covers a path that most users take.
GATE_STORIES = ("promises", "browser", "project", "released-project", "tutorials", "platform-tutorial", "clients",
                "sdk", "demo")  # fmt: skip


class Tier(enum.IntEnum):
    # What every change must pass.
    GATE = enum.auto()
    # What finished work must pass, in addition.
    FULL = enum.auto()
    # Campaigns that take hours, and run only by name.
    SOAK = enum.auto()


@dataclass(frozen=True)
class Check:
    step: Step
    group: str
    is_affected: Callable[[Change], bool]
    tier: Tier = Tier.GATE


def paths(*patterns: str) -> Callable[[Change], bool]:
    return lambda change: change.touches(*patterns)


def has_rust(change: Change) -> bool:
    return bool(change.tested)


def has_simulation(change: Change) -> bool:
    return "simulation" in change.built


def preparation() -> list[Step]:
    """Returns the steps that run only for the checks that need them."""
    return [
        Step("restore", f"{COMPILED} restore", Load.LIGHT),
        Step("build", f"cargo build --quiet {SELECTION} --bins", Load.LIGHT, ("restore",)),
        Step("broker", "deploy/get-nats-server", Load.LIGHT),
        Step("postgres", "deploy/get-postgres && deploy/get-pgbouncer", Load.LIGHT),
        Step("seaweedfs", "deploy/get-seaweedfs", Load.LIGHT),
        # After PostgreSQL, because only one process can use apt at a time.
        Step("chromium", f"{CHECK}/dependencies.py chromium", Load.LIGHT, after=("postgres",)),
        Step(
            "build-tests",
            # With these two files, nextest does not wait for the lock that the lints hold on the build directory.
            f"{NEXTEST} list --cargo-quiet {SELECTION} --list-type binaries-only --message-format json"
            " > target/ci/binaries.json\n"
            "cargo metadata --locked --format-version=1 --all-features > target/ci/metadata.json",
            Load.LIGHT,
            ("build",),
        ),
    ]


def static_checks() -> list[Check]:
    def check(name: str, command: str, is_affected: Callable[[Change], bool]) -> Check:
        return Check(Step(name, command, Load.LIGHT), "static", is_affected)

    deny = f'"$({CHECK}/dependencies.py cargo-deny)" --log-level error check --config .config/deny.toml'
    # `--all-targets` would check every library again as a benchmark.
    lints = f"cargo clippy --quiet --keep-going {SELECTION} --lib --bins --tests --examples -- -D warnings"
    planted = "python3 shared/testing/simulation/planted.py --check"
    alerts = Step("alerts", f"{CHECK}/alerts.py", Load.LIGHT, after=("postgres", "chromium"))
    return [
        check("format", "cargo fmt --all --check", paths("*.rs", ".rustfmt.toml")),
        check("plain-code", f"{CHECK}/plain_code.py", paths("*.rs", "*/plain_code.py")),
        check("python", f"{CHECK}/python.py", paths("*.py", "*requirements.txt", ".mypy.ini", ".ruff.toml")),
        check("runner", "python3 -m unittest discover --start-directory shared/testing/ci",
              paths("*/Cargo.toml", f"{areas.TESTS}/main.rs")),
        # Any moved file can break a link.
        check("links", f"{CHECK}/manual.py links", paths("*")),
        check("licenses", f"{deny} licenses bans sources", paths("Cargo.lock", "*/Cargo.toml")),
        check("console-source", f"{CHECK}/console.py source", paths(*CONSOLE)),
        Check(alerts, "static", paths("deploy/prometheus/*", "*/check/alerts.py", "*/check/debian.py")),
        Check(
            Step("lints", lints, Load.IDLE, ("restore",), after=("save-build",)),
            "static",
            lambda change: has_rust(change) or change.touches(".clippy.toml"),
        ),
        Check(
            Step("planted", planted, Load.IDLE, ("restore",), after=("save-build", "save")),
            "static",
            lambda change: has_simulation(change) or change.touches("*/planted.py"),
            Tier.FULL,
        ),
    ]  # fmt: skip


def gate_filter() -> str:
    """Returns the filter of the gate's Rust tests. `full` runs its complement, so no test is in neither tier."""
    profiles = tomllib.loads((ROOT / ".config" / "nextest.toml").read_text())["profile"]
    return " ".join(profiles["gate"]["default-filter"].split())


def rust_tests(change: Change | None) -> list[Check]:
    def nextest(name: str, profile: str, tests: str, after: tuple[str, ...] = ()) -> Step:
        only = f"'{tests}'" if change is None else f"'{tests} & ({areas.filterset(change)})' --no-tests pass"
        command = (
            "export CONTROL_PLANE_POSTGRES_BIN=$(deploy/get-postgres)\n"
            "export CONTROL_PLANE_NATS_SERVER=${CONTROL_PLANE_NATS_SERVER:-$(deploy/get-nats-server)}\n"
            f"{NEXTEST} run --binaries-metadata target/ci/binaries.json --cargo-metadata target/ci/metadata.json"
            f" --profile {profile} --ignore-default-filter --filterset {only}"
        )
        return Step(name, command, needs=("build-tests", "broker", "postgres"), after=after)

    listed = f"{CHECK}/tests.py < target/ci/binaries.json"
    return [
        Check(nextest("nextest", "gate", "default()"), "tests", has_rust),
        Check(nextest("nextest-long", "long", f"(not ({gate_filter()}))", ("nextest",)), "tests", has_rust, Tier.FULL),
        Check(Step("test-list", listed, Load.LIGHT, ("build-tests",)), "tests", has_rust),
    ]


def simulation() -> list[Check]:
    def check(name: str, options: str, tier: Tier) -> Check:
        # The tests wait for their build, so that goes first.
        step = Step(name, f"target/debug/simulation {options}", Load.IDLE, ("build",), after=("build-tests",))
        return Check(step, "simulation", has_simulation, tier)

    return [
        check("seeds", f"--seeds {GATE_SEEDS}", Tier.GATE),
        check("seeds-long", f"--from {GATE_SEEDS} --seeds {FULL_SEEDS - GATE_SEEDS}", Tier.FULL),
    ]


def end_to_end() -> list[Check]:
    """Returns the checks of the built binary, longest first. Each lists the parts that it exists to check."""

    def check(name: str, command: str, *patterns: str, needs: tuple[str, ...] = (), load: Load = Load.SERVERS) -> Check:
        script = next((word for word in command.split() if word.endswith(".py")), None)
        own = [f"{script.removesuffix('.py')}*"] if script else []
        # Building the tests links the binary again if Git's state has changed, which would break a running `up`.
        step = Step(name, command, load, needs=("build", "broker", *needs), after=("build-tests",))
        return Check(step, "end-to-end", paths(*own, *patterns), Tier.GATE if name in GATE_STORIES else Tier.FULL)

    chaos = ("shared/testing/chaos/*", "shared/runtime/journal/src/*", "shared/runtime/host/src/*")
    agents = ("services/adapters/mcp/src/*", "services/adapters/bridge/src/*", "*/check/tools*",
              "*/check/approver.py", "*/sandbox.py")  # fmt: skip
    hook = ("services/adapters/hook/*", "*/src/commands/hook*")
    gateway = "services/gateway/src/*"
    sdk = "shared/sdk/*"
    local = "shared/tools/local/src/*"
    promised = ("shared/core/policy/*", "shared/core/rules/*", "shared/core/paths/*", "shared/tools/project/src/*",
                "services/intake/src/*", "services/adapters/mcp/src/*", "services/adapters/channels/*", *hook, gateway,
                local)  # fmt: skip
    packaged = ("deploy/packages/*", "deploy/production/*", "deploy/ingress/*", gateway, local)
    examples = "*/check/example_clients.py"
    platform = ("deploy/demo/platform/*", "services/projector/src/outcomes*", "services/projector/src/views*",
                "services/intake/src/inbox*", "shared/runtime/journal/src/*", "shared/tools/ops/src/*",
                local)  # fmt: skip
    return [
        check("console", f"{CHECK}/console.py stories walk", *CONSOLE, gateway, "deploy/production/provider.py",
              needs=("chromium",)),
        check("chaos", "python3 shared/testing/chaos/chaos.py --short --seed 1", *chaos, "services/executor/src/*",
              needs=("postgres",)),
        check("published", f"{CHECK}/published.py", "schemas/http/*", "schemas/nats/*", "shared/runtime/edge/src/*",
              "*/check/asyncapi.mjs", "*/check/schemathesis.toml", "*/check/requirements.txt", "*/check/package*.json"),
        check("promises", f"{CHECK}/promises.py up {GATE_ROUTES}", *promised),
        check("promises-up", f"{CHECK}/promises.py up", *promised),
        check("promises-services", f"{CHECK}/promises.py services", *promised, "deploy/ingress/*"),
        check("teams", f"{CHECK}/team_story.py", "shared/core/rules/*", "shared/tools/project/src/*",
              "shared/core/domain/src/execution/*", "services/projector/src/*"),
        check("bursts", f"{CHECK}/promises.py up --burst", *agents, "services/executor/src/*", load=Load.ALONE),
        check("bursts-services", f"{CHECK}/promises.py services --burst", *agents, "services/executor/src/*",
              load=Load.ALONE),
        check("recovery", "python3 shared/testing/chaos/recovery.py", *chaos, local, "shared/runtime/storage/*",
              "shared/tools/ops/src/*", "shared/runtime/keeper/src/backup.rs", needs=("seaweedfs",)),
        check("frameworks", f"{CHECK}/frameworks.py", *agents, sdk, "deploy/demo/local-tools/*"),
        check("accounts", f"{CHECK}/accounts.py", *agents, local, gateway, "shared/runtime/auth/src/*",
              "services/adapters/console/src/*/accounts*", needs=("chromium",)),
        check("tool-sign-in", f"{CHECK}/tool_sign_in.py", "services/adapters/bridge/src/*", "*/check/notes_server/*",
              "*/check/hosted_notes.py", "*/check/bridge_caller.py"),
        check("differential", f"{CHECK}/differential.py", *agents),
        check("rolling", "python3 shared/testing/chaos/rolling.py", *chaos, "deploy/ingress/*", "*/check/debian.py",
              "shared/runtime/edge/src/*"),
        check("skill-projects", f"{CHECK}/skill_projects.py", sdk, examples, "shared/tools/local/src/skill_project*",
              "shared/tools/local/src/runner*"),
        check("tutorials", f"{CHECK}/manual.py tutorials", "shared/docs/start/*", examples,
              "shared/tools/controlplane/src/*"),
        check("platform", f"{CHECK}/platform_story.py failures", *platform, "shared/runtime/keeper/*"),
        check("platform-recovery", f"{CHECK}/platform_story.py recovery", *platform, "shared/runtime/keeper/*"),
        check("platform-features", f"{CHECK}/platform_story.py features", *platform),
        check("platform-services", f"{CHECK}/platform_story.py services", *platform),
        check("platform-tutorial", f"{CHECK}/platform_story.py tutorial", *platform, "shared/docs/start/platform.md"),
        check("browser", f"{CHECK}/console.py first-story", *CONSOLE, gateway, needs=("chromium",)),
        check("project", f"{CHECK}/project_story.py", *agents, local, gateway, "shared/tools/project/src/*",
              "shared/tools/controlplane/src/*"),
        check("sdk", "python3 shared/sdk/check.py", sdk, "schemas/http/*", "deploy/sdk",
              "deploy/demo/clients/desk.json"),
        check("packages", f"{CHECK}/packages.py wheel archive chart", "deploy/packages/*", "deploy/production/*",
              local),
        # Chromium's step has finished with apt by then.
        check("chart", f"{CHECK}/containers.py chart", *packaged, needs=("seaweedfs", "chromium")),
        check("compose", f"{CHECK}/containers.py compose", *packaged, needs=("chromium",)),
        check("clients", f"{CHECK}/example_clients.py", "deploy/demo/clients/*", "deploy/adoption/*",
              "shared/docs/guides/adoption*", "shared/docs/guides/clients.md", "services/intake/src/*"),
        check("processes", f"{CHECK}/example_processes.py", "deploy/demo/processes/*", sdk, examples,
              "shared/docs/guides/processes.md", "shared/core/compiler/src/*"),
        check("channels", f"{CHECK}/channel_stories.py", "*/check/channels/*", "services/adapters/channels/*",
              "*/channels.rs", "*/thread.rs", "shared/runtime/slack/*", gateway),
        check("slack", f"{CHECK}/slack_approvals.py", "*/check/slack/*", "*/check/tools.py", "services/notifier/src/*",
              "services/intake/src/slack*", "shared/runtime/slack/*"),
        check("hook", f"{CHECK}/hook.py", "*/check/coding_agents/*", "*/check/tools.py", *hook),
        check("desktop", f"{CHECK}/desktop_clients.py", "*/check/desktop/*", "*/check/coding_agents/*",
              "shared/runtime/desktop/*", "shared/tools/project/src/clients*", "*/commands/project/init*", *hook),
        check("desktop-week", f"{CHECK}/desktop_week.py", "*/check/desktop/*", "*/check/tools.py", local,
              "shared/runtime/desktop/*", "shared/tools/project/src/*", "shared/tools/controlplane/src/*"),
        check("desktop-inheritance", f"{CHECK}/desktop_inheritance.py", "*/check/desktop/*", "*/check/tools*", local,
              "services/adapters/bridge/src/mcp*", "services/adapters/mcp/*", "shared/tools/project/src/tools*"),
        check("recordings", "python3 -m unittest discover --start-directory shared/tools/bench/recordings",
              "shared/tools/bench/recordings*", "*/check/tools.py", *hook, "shared/core/shell/*"),
        check("http-api", f"{CHECK}/tools.py", *agents),
        check("costs", "python3 shared/tools/bench/costs.py", "shared/tools/bench/*", "services/*/src/*.rs",
              "shared/core/*", "shared/runtime/*"),
        check("released-project", f"{CHECK}/released_project.py", *agents, local, "shared/tools/project/src/*"),
        check("demo", "target/debug/controlplane demo --once --all", "deploy/demo/*", local),
    ]  # fmt: skip


def soak() -> list[Check]:
    optimized = f"cargo build --quiet --profile quick {SELECTION} --bin simulation"
    seeds = f"{optimized}\ntarget/quick/simulation --seeds 10000 --no-holes"
    campaigns = [
        Step("soak-chaos", "python3 shared/testing/chaos/chaos.py --seed 1", needs=("build", "broker", "postgres")),
        Step("soak-seeds", seeds, Load.IDLE, after=("build",)),
        # It replaces the simulation's binary with one that has the bugs.
        Step("soak-planted", "python3 shared/testing/simulation/planted.py", Load.IDLE, after=("soak-seeds",)),
    ]
    return [Check(step, "soak", lambda _: True, Tier.SOAK) for step in campaigns]


def checks(change: Change | None = None) -> list[Check]:
    """Returns all checks, in order of priority. A change narrows the Rust tests."""
    return [*static_checks(), *rust_tests(change), *simulation(), *end_to_end(), *soak()]


def select(names: set[str], tier: Tier, change: Change | None = None) -> list[Check]:
    """Returns a tier's checks, or those in the named groups. A check or campaign that is named runs in any tier."""

    def is_requested(check: Check) -> bool:
        if check.step.name in names or (check.tier is Tier.SOAK and check.group in names):
            return True
        return check.tier <= tier and (not names or check.group in names)

    return [check for check in checks(change) if is_requested(check) and (change is None or check.is_affected(change))]


def plan(selected: list[Check], *, install_ahead: bool) -> list[Step]:
    """Adds the steps that the selected checks need."""
    steps = [check.step for check in selected]
    for step in reversed(preparation()):
        if any(step.name in other.needs for other in steps):
            steps.insert(0, step)
    names = {step.name for step in steps}
    if install_ahead:
        steps.append(Step("install", f"{CHECK}/dependencies.py packages", Load.LIGHT))
    save = f"{COMPILED} save"
    if "build" in names:
        # A run that is stopped before its end must still shorten the next one.
        steps.append(Step("save-build", save, Load.LIGHT, ("build",), after=("build-tests",)))
    if "lints" in names:
        # An error in our own code leaves the dependencies valid.
        steps.append(Step("save", save, Load.LIGHT, ("restore",), after=("lints",)))
    return steps
