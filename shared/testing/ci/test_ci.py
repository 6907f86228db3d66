"""Tests of the scheduler, the summary, the selection by changed paths, and the caches."""

import contextlib
import io
import os
import sys
import tempfile
import unittest
from fnmatch import fnmatchcase
from pathlib import Path
from unittest import mock

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import changes
import compiled
import dependencies
import steps
from harness import ROOT, Failed, repository_files
from references import references
from scheduler import Load, Outcome, Scheduler, Step
from summary import EXCERPT_LINE_CHARS, EXCERPT_LINES, summarize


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
        return {check.step.name for check in steps.checks(change) if check.is_affected(change)}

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
        patterns = set(changes.AFFECT_EVERYTHING)
        with mock.patch.object(changes.Change, "touches", lambda _, *asked: patterns.update(asked)):
            nothing = changes.Change((), frozenset(), frozenset())
            for check in steps.checks(nothing):
                check.is_affected(nothing)
        self.assertIn("services/adapters/console/*", patterns)
        self.assertEqual([it for it in patterns if not any(fnmatchcase(file, it) for file in files)], [])

    def test_every_check_can_run_alone(self) -> None:
        for check in (*steps.checks(), *steps.soak()):
            planned = steps.plan([check], install_ahead=False)
            self.assertLessEqual({name for step in planned for name in step.needs}, {step.name for step in planned})

    def test_the_workflow_runs_every_group(self) -> None:
        groups = ", ".join(dict.fromkeys(check.group for check in steps.checks()))
        self.assertIn(f"group: [{groups}]", (ROOT / ".github" / "workflows" / "ci.yml").read_text())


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

    def test_an_interrupted_save_keeps_the_compiled_crates(self) -> None:
        entry, unit = self.directory / "entry", self.directory / ".fingerprint" / "serde"
        unit.mkdir(parents=True)
        compiled.replace(entry, [unit])
        with self.assertRaises(Failed):
            compiled.replace(entry, [unit.with_name("missing")])
        self.assertTrue(dependencies.is_complete(entry))
        self.assertEqual(compiled.units(entry), {"serde"})

    def test_unused_entries_are_removed(self) -> None:
        old = dependencies.cached("test", "old", lambda _: None)
        recent = dependencies.cached("test", "recent", lambda _: None)
        os.utime(old / dependencies.COMPLETE, (0, 0))
        dependencies.cached("test", "new", lambda _: None)
        self.assertEqual((old.exists(), recent.exists()), (False, True))

    def test_the_workspace_crates_are_never_cached(self) -> None:
        foreign = [f".fingerprint/serde_json-{'a' * 16}", f"deps/libserde_json-{'a' * 16}.rlib"]
        for name in [*foreign, f".fingerprint/domain-{'b' * 16}", f"deps/libdomain-{'b' * 16}.rlib", "build/other"]:
            (self.directory / name).mkdir(parents=True)
        packages = {package["name"] for package in compiled.third_party()}
        found = compiled.artifacts(self.directory, packages)
        self.assertCountEqual([str(path.relative_to(self.directory)) for path in found], foreign)
