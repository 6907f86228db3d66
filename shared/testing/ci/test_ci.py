"""Tests of the scheduler, the summary, the selection of checks, and the cache of packages."""

import contextlib
import io
import os
import re
import sys
import tempfile
import unittest
from fnmatch import fnmatchcase
from pathlib import Path
from unittest import mock

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import areas
import changes
import dependencies
import steps
from harness import ROOT, Failed, repository_files
from last_run import LastRun
from references import references
from scheduler import Load, Outcome, Scheduler, Step
from steps import Tier
from summary import EXCERPT_LINE_CHARS, EXCERPT_LINES, summarize
from timing import slowest_tests


class InDirectory(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))


class Scheduling(InDirectory):
    def outcomes(self, *planned: Step, servers_max: int = 2) -> list[Outcome]:
        scheduler = Scheduler(self.directory, self.directory, os.environ, servers_max)
        return [result.outcome for result in scheduler.run(planned, lambda _: None)]

    def test_a_failure_blocks_only_the_steps_that_need_it(self) -> None:
        outcomes = self.outcomes(
            Step("broken", "false | cat"),
            Step("direct", "true", needs=("broken",)),
            Step("indirect", "true", needs=("direct",)),
            Step("later", "true", after=("broken", "not-selected")),
        )
        self.assertEqual(outcomes, [Outcome.FAILED, Outcome.BLOCKED, Outcome.BLOCKED, Outcome.PASSED])

    def test_a_killed_step_fails_and_only_code_77_skips(self) -> None:
        outcomes = self.outcomes(Step("killed", "kill -9 $$"), Step("skipped", "exit 77"))
        self.assertEqual(outcomes, [Outcome.FAILED, Outcome.SKIPPED])

    def test_independent_steps_run_at_the_same_time(self) -> None:
        # Opening either end of a FIFO blocks until the other end is opened.
        os.mkfifo(self.directory / "pipe")
        outcomes = self.outcomes(Step("write", "echo > pipe"), Step("read", "cat pipe", Load.IDLE), servers_max=1)
        self.assertEqual(outcomes, [Outcome.PASSED] * 2)

    def test_steps_with_servers_take_turns(self) -> None:
        scheduler = Scheduler(self.directory, self.directory, os.environ, 2)
        others: list[int] = []
        scheduler.run([Step(name, "true") for name in "abcd"], lambda _: others.append(len(scheduler.running)))
        self.assertEqual(others, [1, 1, 1, 0])

    def test_a_saturating_step_runs_beside_no_other_servers(self) -> None:
        scheduler = Scheduler(self.directory, self.directory, os.environ, 2)
        others: dict[str, int] = {}
        planned = [Step("first", "true"), Step("burst", "true", Load.ALONE), Step("second", "true")]
        scheduler.run(planned, lambda result: others.update({result.step.name: len(scheduler.running)}))
        self.assertEqual(list(others.items())[-1], ("burst", 0))
        self.assertEqual(sorted(others.values()), [0, 0, 1])


class Summary(InDirectory):
    def summary(self, *planned: Step) -> list[str]:
        """Returns the lines that follow the table of steps."""
        scheduler = Scheduler(self.directory, self.directory, os.environ, 2)
        with contextlib.redirect_stdout(io.StringIO()) as output:
            summarize(scheduler.run(planned, lambda _: None), 0, scheduler.log)
        return output.getvalue().rpartition("\n\n")[2].splitlines()

    def test_the_output_ends_with_the_last_lines_of_each_failed_step(self) -> None:
        lines = self.summary(
            Step("long", "seq 1000; false"),
            Step("short", r"printf 'one\n\ntwo \377'; false"),
            Step("silent", "false"),
            Step("passed", "seq 2000", after=("long", "short", "silent")),
            Step("blocked", "true", needs=("long",)),
        )
        expected = [
            "=== silent failed. The end of target/ci/silent.log:",
            "=== short failed. The end of target/ci/short.log:",
            "one",
            "two \ufffd",
            "=== long failed. The end of target/ci/long.log:",
        ]
        expected += [str(number) for number in range(1, 1001)][len(expected) - EXCERPT_LINES :]
        self.assertEqual(lines, [*expected, "1 passed, 4 failed, 0 skipped"])

    def test_many_failures_and_long_lines_stay_within_the_limits(self) -> None:
        command = "seq 1000; printf 'cause %09999d'; false"
        lines = self.summary(*(Step(f"step-{number}", command) for number in range(45)))
        self.assertEqual(len(lines), EXCERPT_LINES + 1)
        self.assertEqual(sum(line.startswith("cause") for line in lines), 45)
        self.assertEqual(max(map(len, lines)), EXCERPT_LINE_CHARS + 1)

    def test_the_slowest_test_is_reported_first(self) -> None:
        junit = self.directory / "junit.xml"
        cases = '<testcase classname="a" name="short" time="9.1"/><testcase classname="b" name="long" time="61.2"/>'
        junit.write_text(f"<testsuites><testsuite>{cases}</testsuite></testsuites>")
        self.assertEqual(slowest_tests(junit).splitlines()[1:], ["   1:01  b long", "   0:09  a short"])


class Selection(unittest.TestCase):
    crates: list[changes.Crate]
    references: list[tuple[str, str]]

    @classmethod
    def setUpClass(cls) -> None:
        cls.crates = changes.workspace_crates()
        cls.references = list(references(cls.crates))

    def change(self, path: str) -> changes.Change:
        self.assertTrue((ROOT / path).exists(), path)
        return changes.analyze([path], self.crates, self.references)

    def selected(self, path: str) -> set[str]:
        change = self.change(path)
        return {check.step.name for check in steps.select(set(), Tier.FULL, change)}

    def test_prose_needs_no_build(self) -> None:
        self.assertEqual(self.selected("shared/docs/concepts/comparison.md"), {"links"})

    def test_a_service_is_tested_with_its_dependents_but_not_its_dependencies(self) -> None:
        tested = self.change("services/notifier/src/lib.rs").tested
        self.assertLessEqual({"notifier", "local", "controlplane"}, tested)
        self.assertFalse({"domain", "journal", "intake"} & tested)

    def test_a_service_is_tested_with_the_crates_whose_tests_start_it(self) -> None:
        self.assertIn("warehouse", self.change("services/projector/src/lib.rs").tested)
        self.assertIn("notifier", self.change("services/planner/src/lib.rs").tested)

    def test_a_page_that_a_test_reads_selects_that_test(self) -> None:
        change = self.change("shared/docs/guides/budgets.md")
        self.assertEqual((change.tested, change.built), ({"policy"}, set()))

    def test_an_embedded_file_rebuilds_the_binary(self) -> None:
        self.assertIn("controlplane", self.change("schemas/policy/controlplane.cedarschema").built)

    def test_every_pattern_matches_a_file(self) -> None:
        files = [str(file.relative_to(ROOT)) for file in repository_files()] + ["deploy/sdk"]
        patterns = set(changes.AFFECT_EVERYTHING).union(*areas.COVERED.values())
        with mock.patch.object(changes.Change, "touches", lambda _, *asked: patterns.update(asked)):
            nothing = changes.Change((), frozenset(), frozenset())
            for check in steps.checks(nothing):
                check.is_affected(nothing)
        self.assertIn("services/adapters/console/*", patterns)
        self.assertEqual([it for it in patterns if not any(fnmatchcase(file, it) for file in files)], [])

    def test_every_check_can_run_alone(self) -> None:
        for check in steps.checks():
            planned = steps.plan([check], install_ahead=False)
            self.assertLessEqual({name for step in planned for name in step.needs}, {step.name for step in planned})

    def test_an_adapter_selects_its_own_areas_and_no_service(self) -> None:
        change = self.change("services/adapters/hook/src/gate.rs")
        expected = "package(=controlplane) | package(=hook) | (package(=system) & test(/^(commands|hook)::/))"
        self.assertEqual(areas.filterset(change), expected)

    def test_a_source_that_no_area_lists_selects_them_all(self) -> None:
        for path in ("services/executor/src/lib.rs", "shared/testing/harness/src/world.rs", "Cargo.lock",
                     f"{areas.TESTS}/support/agent.rs", "schemas/http/capabilities.json"):  # fmt: skip
            self.assertEqual(areas.selected(self.change(path)), set(areas.COVERED), path)

    def test_code_outside_the_binary_selects_no_area(self) -> None:
        for path in ("shared/testing/simulation/src/lib.rs", "services/intake/tests/intake_it.rs"):
            self.assertEqual(areas.selected(self.change(path)), set(), path)

    def test_a_system_test_selects_its_area_and_those_that_import_it(self) -> None:
        self.assertEqual(areas.selected(self.change(f"{areas.TESTS}/projects.rs")), {"projects", "gateway"})

    def test_every_module_of_the_system_tests_is_an_area(self) -> None:
        modules = {file.stem for file in (ROOT / areas.TESTS).glob("*.rs")}
        self.assertEqual(modules - {"main", "support"}, set(areas.COVERED))


class Tiers(unittest.TestCase):
    def names(self, tier: Tier, *requested: str) -> set[str]:
        return {check.step.name for check in steps.select(set(requested), tier)}

    def test_full_has_every_check_except_the_campaigns(self) -> None:
        every = {check.step.name for check in steps.checks()}
        self.assertEqual(self.names(Tier.FULL), every - self.names(Tier.GATE, "soak"))
        self.assertLess(self.names(Tier.GATE), self.names(Tier.FULL))

    def test_a_group_follows_the_tier_but_a_named_check_does_not(self) -> None:
        self.assertEqual(self.names(Tier.GATE, "end-to-end"), set(steps.GATE_STORIES))
        self.assertEqual(self.names(Tier.GATE, "simulation", "chaos"), {"seeds", "chaos"})
        self.assertEqual(self.names(Tier.FULL, "simulation"), {"seeds", "seeds-long"})

    def test_every_long_test_exists(self) -> None:
        names = re.findall(r"test\((\w+)\)", steps.gate_filter())
        source = "".join(file.read_text() for file in repository_files() if file.suffix == ".rs")
        self.assertTrue(names)
        self.assertEqual([name for name in names if f"fn {name}(" not in source], [])

    def test_the_workflow_runs_the_gate_and_every_group_of_full(self) -> None:
        workflow = (ROOT / ".github" / "workflows" / "ci.yml").read_text()
        groups = ", ".join(dict.fromkeys(check.group for check in steps.select(set(), Tier.FULL)))
        for line in ("run: .ci/run\n", "run: .ci/run full ${{ matrix.group }}", f"group: [{groups}]"):
            self.assertIn(line, workflow)

    def test_a_release_uses_no_cache(self) -> None:
        self.assertNotIn("cache", (ROOT / ".github" / "workflows" / "release.yml").read_text())


class Rerun(InDirectory):
    def test_only_a_step_that_passed_its_last_run_unchanged_is_omitted(self) -> None:
        file = self.directory / "passed.json"
        file.write_text("{ interrupted")
        passed, interrupted = Step("passed", "true"), Step("interrupted", "true")
        planned = [passed, interrupted, Step("failed", "false"), Step("blocked", "true", needs=("failed",))]
        Scheduler(self.directory, self.directory, os.environ, 2).run(planned, LastRun(file).record)
        LastRun(file).begin([interrupted])
        candidates = [*planned, Step("passed", "true --with-more-tests"), Step("new", "true")]
        self.assertEqual(list(filter(LastRun(file).has_passed, candidates)), [passed])


class Caching(InDirectory):
    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.directory)))

    def test_a_changed_lock_file_gets_a_new_entry(self) -> None:
        lock = self.directory / "requirements.txt"
        filled: list[Path] = []
        for content in ("a==1", "a==1", "a==2"):
            lock.write_text(content)
            dependencies.cached("test", dependencies.digest([lock]), filled.append)
        self.assertEqual(len(set(filled)), 2)
        self.assertEqual(len(filled), 2)

    def test_an_interrupted_installation_is_discarded(self) -> None:
        def fail(entry: Path) -> None:
            (entry / "partial").touch()
            raise Failed("interrupted")

        with self.assertRaises(Failed):
            dependencies.cached("test", "key", fail)
        entry = dependencies.cached("test", "key", lambda entry: (entry / "whole").touch())
        self.assertEqual({path.name for path in entry.iterdir()}, {"whole", dependencies.COMPLETE})

    def test_unused_entries_are_removed(self) -> None:
        old = dependencies.cached("test", "old", lambda _: None)
        recent = dependencies.cached("test", "recent", lambda _: None)
        os.utime(old / dependencies.COMPLETE, (0, 0))
        dependencies.cached("test", "new", lambda _: None)
        self.assertEqual((old.exists(), recent.exists()), (False, True))
