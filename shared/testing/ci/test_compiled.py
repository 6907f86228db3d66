"""Tests of the build cache, with the real Cargo on a small workspace. Each one checks what the built program prints."""

import json
import os
import shutil
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import compiled
from dependencies import run
from harness import ROOT, Failed

PACKAGE = '[package]\nname = "{}"\nversion = "1.0.0"\nedition = "2024"\n'
WORD = 'pub const WORD: &str = "{}";\n'
FILES = {
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["app", "words"]\n[profile.dev]\ndebug = false\n',
    "rust-toolchain.toml": (ROOT / "rust-toolchain.toml").read_text(),
    ".clippy.toml": "",
    "outside.txt": "text",
    "words/Cargo.toml": PACKAGE.format("words"),
    "words/src/lib.rs": WORD.format("one"),
    "app/Cargo.toml": PACKAGE.format("app") + '[dependencies]\nwords = { path = "../words" }\n',
    "app/src/main.rs": 'fn main() { let it = words::WORD; print!("{it} {}", include_str!("../../outside.txt")); }\n',
}
BOTH = {"app", "words"}


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def cargo(root: Path, *command: str) -> set[str]:
    """Returns the crates that were compiled."""
    output = run("cargo", *command, "--offline", "--message-format=json", "--target-dir=target", cwd=root)
    return {it["target"]["name"] for it in map(json.loads, output.splitlines()) if it.get("fresh") is False}


def build(root: Path) -> tuple[set[str], str]:
    return cargo(root, "build"), run(root / "target" / "debug" / "app")


class BuildCache(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.directory)))
        self.first = self.directory / "first"
        write(self.first, FILES | {"words/other/lib.rs": WORD.format("two")})
        build(self.first)

    def clone(self, changes: dict[str, str] | None = None, name: str = "second checkout") -> Path:
        root = self.directory / name
        shutil.copytree(self.first, root, ignore=shutil.ignore_patterns("target"), copy_function=shutil.copy)
        write(root, changes or {})
        for changed in changes or {}:
            os.utime(root / changed, (0, 0))
        compiled.restore(root)
        return root

    def test_the_same_content_is_compiled_once_across_several_checkouts(self) -> None:
        compiled.save(self.first)
        second = self.clone()
        self.assertEqual(build(second), (set(), "one text"))
        compiled.save(second)
        shutil.rmtree(second)
        self.assertEqual(build(self.clone(name="third")), (set(), "one text"))

    def test_other_content_is_compiled_with_its_dependents_even_if_it_is_older(self) -> None:
        compiled.save(self.first)
        self.assertEqual(build(self.clone({"words/src/lib.rs": WORD.format("two")})), (BOTH, "two text"))
        self.assertEqual(build(self.clone({"outside.txt": "other"}, "third")), ({"app"}, "one other"))

    def test_a_restored_build_follows_the_edits_in_its_own_checkout(self) -> None:
        compiled.save(self.first)
        second = self.clone()
        build(second)
        write(second, {"outside.txt": "edited"})
        self.assertEqual(build(second), ({"app"}, "one edited"))

    def test_an_edit_after_the_build_is_not_saved_as_compiled(self) -> None:
        write(self.first, {"words/src/lib.rs": WORD.format("two")})
        compiled.save(self.first)
        self.assertEqual(build(self.clone()), (BOTH, "two text"))

    def test_a_moved_file_that_cargo_misses_is_not_saved_as_compiled(self) -> None:
        (self.first / "words/other/lib.rs").rename(self.first / "words/src/lib.rs")
        self.assertEqual(build(self.first), (set(), "one text"))
        compiled.save(self.first)
        self.assertEqual(build(self.clone()), (BOTH, "two text"))

    def test_a_moved_directory_is_not_saved_as_compiled(self) -> None:
        shutil.rmtree(self.first / "words/src")
        (self.first / "words/other").rename(self.first / "words/src")
        compiled.save(self.first)
        self.assertEqual(build(self.clone()), (BOTH, "two text"))

    def test_a_crate_that_was_behind_its_dependency_is_compiled(self) -> None:
        write(self.first, {"words/src/lib.rs": WORD.format("two")})
        cargo(self.first, "build", "--package=words")
        compiled.save(self.first)
        self.assertEqual(build(self.clone()), ({"app"}, "two text"))

    def test_a_failed_build_fails_again(self) -> None:
        write(self.first, {"words/src/lib.rs": "pub const WORD: &str = 1;"})
        self.assertRaises(Failed, build, self.first)
        compiled.save(self.first)
        self.assertRaisesRegex(Failed, "mismatched types", build, self.clone())

    def test_a_crate_that_contains_its_location_is_not_shared(self) -> None:
        write(self.first, {"words/src/lib.rs": 'pub const WORD: &str = env!("CARGO_MANIFEST_DIR");'})
        build(self.first)
        compiled.save(self.first)
        second = self.clone()
        self.assertEqual(build(second), (BOTH, f"{second}/words text"))

    def test_a_new_file_in_an_embedded_directory_is_noticed(self) -> None:
        source = f'pub const WORD: &str = include_str!("{self.first}/words/files/one");'
        write(self.first, {"words/files/one": "one", "words/src/lib.rs": source})
        build(self.first)
        compiled.save(self.first)
        self.assertEqual(cargo(self.clone(), "build"), set())
        self.assertEqual(cargo(self.clone({"words/files/two": ""}, "third"), "build"), BOTH)

    def test_lints_run_again_only_with_other_settings(self) -> None:
        cargo(self.first, "clippy")
        compiled.save(self.first)
        self.assertEqual(cargo(self.clone(), "clippy"), set())
        self.assertEqual(cargo(self.clone({".clippy.toml": 'disallowed-names = ["it"]'}, "third"), "clippy"), BOTH)

    def test_a_failed_save_keeps_the_earlier_build(self) -> None:
        compiled.save(self.first)
        with mock.patch.object(compiled, "copy", side_effect=OSError("no space")):
            self.assertIn("no space", compiled.save(self.first))
        self.assertEqual(build(self.clone()), (set(), "one text"))

    def test_a_damaged_index_restores_nothing(self) -> None:
        compiled.save(self.first)
        next(self.directory.rglob(compiled.INDEX)).write_text("{")
        self.assertEqual(build(self.clone()), (BOTH, "one text"))

    def test_a_build_with_other_compiler_flags_is_not_used_and_only_the_last_ones_are_kept(self) -> None:
        keys: list[str] = []
        for level in range(compiled.ENTRIES_MAX + 1):
            with mock.patch.dict(os.environ, CFLAGS=f"-DLEVEL={level}"):
                compiled.save(self.first)
                keys.insert(0, compiled.key(self.first))
        self.assertEqual(compiled.stored_keys(), keys[:-1])
        self.assertEqual(build(self.clone()), (BOTH, "one text"))
