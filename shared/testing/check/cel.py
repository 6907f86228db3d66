#!/usr/bin/env python3
"""Measures how step conditions conform to the simple conformance tests of the Common Expression Language (CEL).

Takes a checkout of https://github.com/google/cel-spec, starts `controlplane up` on free ports, and submits one plan per
test. The `when` condition of the plan compares the test expression with the expected value. Each test has one outcome:

  passed       The comparison is true. If the test expects an error, the plan is rejected or the condition fails.
  failed       The result differs from the specification, or a valid expression with supported features is rejected.
               Deliberate deviations count as failures.
  unsupported  The compiler rejects a feature outside the subset in `shared/docs/reference/plans.md`, even if the test
               expects an error. Or a plan cannot express the test, for example because the expected value has no
               literal.

A condition is only true or false, and CEL equality compares numbers by value. The check therefore does not distinguish
1, 1u and 1.0, or 0.0 and -0.0. Any error satisfies a test that expects an error.

Installs pinned protobuf packages (Linux, Python 3.11 to 3.14) in a temporary folder, and stops only what it started.
Exit code 0: the tests ran, whatever the pass rate; 2: they could not run.
"""

import http.client
import importlib
import json
import math
import re
import sys
import tempfile
import time
import urllib.parse
import uuid
from collections import Counter
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

from harness import Failed, expect, run_parts
from tools import WITHIN_S, Check, options

# `grpcio-tools` provides the protobuf compiler.
REQUIREMENTS = """
grpcio-tools==1.86.0 \
    --hash=sha256:3565447ed2cf3d44735159cacfbb8633f462612e3deaf23e01833a9f91c12ded \
    --hash=sha256:37e49e2de6ef9e21e6383894c794f6882a8c40b1b2bea829e8c6435f9eb8fa53 \
    --hash=sha256:4da5cb0f6a0f1ab9fb5ab551a91100ae94e25f81b91011aa6f7e02b6c4963b56 \
    --hash=sha256:55db07b196f7d3ab306619ec89335c8f6c4237f0f45dfaa00880bdc1c0e5003d \
    --hash=sha256:6431e54111653920ac3577bdab57e1ef6a0e72af8eb5923e6ecd6dd3430d6d56 \
    --hash=sha256:94ab8557b47fe24a3affae15636d330050cf56cbcb8835093558fbe57102efbf \
    --hash=sha256:ba1a9587822c26f77412f5fb2c68af948fe8ae1228ef713dc46b3463882085b7 \
    --hash=sha256:d957e70046059a995946373ef391d73da8268e695457f0fd3901c951bbab5872
protobuf==7.37.1 \
    --hash=sha256:bd78ca54d30a0569dafd4230d20891906145c06a98343e83bf71b186fca81417 \
    --hash=sha256:c494ba8431716cae99d878cf5c7bacb778e4037b0da3c9b060e93e799705801b
"""
TESTDATA = Path("tests/simple/testdata")
ECHO = "core.echo/echo"
POLL_S = 0.02
# Strings and comments, which may contain characters that resemble syntax.
STRING_OR_COMMENT = re.compile(
    r"""(?s)[rR](?P<raw>"{3}|'{3}|"|').*?(?P=raw)|(?P<quote>"{3}|'{3}|"|')(?:\\.|[^\\])*?(?P=quote)|//[^\n]*"""
)
# Each probe uses one unsupported feature. Its error message identifies that feature in the tests, so the
# classification does not depend on the wording of the messages.
PROBE_NAME = "probe"
PROBES = {
    "bytes": "b'a' == b'a'",
    "map or message literal": "{} == {}",
    "function": f"{PROBE_NAME}(1)",
    "type name, namespace or undeclared variable": PROBE_NAME,
    "more than 1,000 bytes": f"'{'a' * 1000}' == ''",
}
# The compiler reports only the first error, which can be a generic syntax error for these unsupported features.
UNSUPPORTED_SYNTAX = {
    "optional syntax": re.compile(r"[.\[{,]\s*\?"),
    "map or message literal": re.compile(r"\{"),
    "extension macro in the `cel` namespace": re.compile(r"\bcel\.\w+\("),
}


class Outcome(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    UNSUPPORTED = "unsupported"


class Evaluation(StrEnum):
    TRUE = "true"
    FALSE = "false"
    ERROR = "evaluation error"
    REJECTED = "rejected"


class Inexpressible(Exception):
    """A plan cannot express the test."""


@dataclass(frozen=True)
class Result:
    file: str
    name: str
    expression: str
    outcome: Outcome
    expected: str
    # The actual result, or the reason why the test is unsupported.
    detail: str


def literal(value: Any) -> str:
    """Returns the CEL literal of a `cel.expr.Value`."""
    match value.WhichOneof("kind"):
        case "null_value":
            return "null"
        case "bool_value":
            return json.dumps(value.bool_value)
        case "int64_value":
            return str(value.int64_value)
        case "uint64_value":
            return f"{value.uint64_value}u"
        case "double_value" if math.isfinite(value.double_value):
            return repr(value.double_value)
        case "string_value":
            return json.dumps(value.string_value, ensure_ascii=False)
        case "list_value":
            return f"[{', '.join(map(literal, value.list_value.values))}]"
    raise Inexpressible("value without a supported literal")


def plain_json(value: Any) -> Any:
    """Converts a `cel.expr.Value` to JSON. Excludes integers, because CEL reads every JSON number as a double."""
    match kind := value.WhichOneof("kind"):
        case "null_value":
            return None
        case "bool_value" | "string_value":
            return getattr(value, kind)
        case "double_value" if math.isfinite(value.double_value):
            return value.double_value
        case "list_value":
            return [plain_json(item) for item in value.list_value.values]
        case "map_value" if all(entry.key.HasField("string_value") for entry in value.map_value.entries):
            return {entry.key.string_value: plain_json(entry.value) for entry in value.map_value.entries}
    raise Inexpressible("binding without a literal or JSON form")


def comparison(test: Any) -> tuple[str, str | None]:
    """Returns the condition for a test, and the expected value, which is None if the test expects an error."""
    # The line break ends a trailing comment.
    operand = f"({test.expr}\n)" if "//" in test.expr else f"({test.expr})"
    match test.WhichOneof("result_matcher"):
        case None:
            return f"{operand} == true", "true"
        case "eval_error" | "any_eval_errors":
            # This accepts a value of any type, so only the expression itself can cause an error.
            return f"size([{operand}]) == 1", None
        case "value":
            value = test.value
        case "typed_result" if not test.check_only:
            value = test.typed_result.result
        case _:
            raise Inexpressible("type deduction or unknown values")
    if math.isnan(value.double_value):
        return f"{operand} != {operand}", "NaN"
    if value.double_value == math.inf:
        return f"{operand} > {sys.float_info.max}", "Infinity"
    if value.double_value == -math.inf:
        return f"{operand} < {-sys.float_info.max}", "-Infinity"
    return f"{operand} == {literal(value)}", literal(value)


def bind(test: Any, condition: str) -> tuple[str, dict[str, Any]]:
    """Binds each variable with `[value].all(name, …)`. Returns the condition, and the values that need an echo step."""
    echoed: dict[str, Any] = {}
    for name, binding in sorted(test.bindings.items()):
        if test.container or not name.isidentifier() or name in ("true", "false", "null"):
            raise Inexpressible("type environment with qualified or reserved names")
        try:
            value = literal(binding.value)
        except Inexpressible:
            echoed[name] = plain_json(binding.value)
            value = f"steps.bindings.output.{name}"
        condition = f"[{value}].all({name}, {condition})"
    return condition, echoed


class Conformance(Check):
    def __init__(self, binaries: Path, root: Path, spec: Path) -> None:
        super().__init__(binaries, root)
        self.spec = spec
        self.tests: list[tuple[str, str, Any]] = []
        self.features: dict[str, re.Pattern[str]] = {}
        self.results: list[Result] = []

    def load(self) -> None:
        requirements, descriptors = self.root / "requirements.txt", self.root / "descriptors.pb"
        requirements.write_text(REQUIREMENTS)
        self.pip(requirements)
        protos = self.spec / "proto"
        self.run(
            sys.executable, "-m", "grpc_tools.protoc", f"--proto_path={protos}", "--include_imports",
            f"--descriptor_set_out={descriptors}", *map(str, sorted(protos.glob("cel/expr/conformance/*/*.proto"))),
        )  # fmt: skip
        sys.path.insert(0, str(self.root / "python"))
        descriptor_pb2, descriptor_pool, message_factory, text_format = (
            importlib.import_module(f"google.protobuf.{name}")
            for name in ("descriptor_pb2", "descriptor_pool", "message_factory", "text_format")
        )
        pool = descriptor_pool.DescriptorPool()
        files = descriptor_pb2.FileDescriptorSet.FromString(descriptors.read_bytes()).file
        test_file = message_factory.GetMessages(files, pool)["cel.expr.conformance.test.SimpleTestFile"]
        for path in sorted((self.spec / TESTDATA).glob("*.textproto")):
            try:
                parsed = text_format.Parse(path.read_text(encoding="utf-8"), test_file(), descriptor_pool=pool)
            except text_format.ParseError as error:
                raise Failed(f"cannot parse {path}: {error}") from error
            self.tests += [
                (path.stem, f"{section.name}/{test.name}", test) for section in parsed.section for test in section.test
            ]
        expect(self.tests, f"no tests in {self.spec / TESTDATA}")

    def request(self, method: str, path: str, body: Any = None) -> Any:
        headers = {
            "Authorization": f"Bearer {self.env['CONTROL_PLANE_TOKEN']}",
            "Content-Type": "application/json",
            "Idempotency-Key": str(uuid.uuid4()),
        }
        address = urllib.parse.urlsplit(self.env["CONTROL_PLANE_URL"]).netloc
        connection = http.client.HTTPConnection(address, timeout=WITHIN_S)
        try:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            content = response.read().decode()
        except http.client.HTTPException as error:
            raise Failed(f"{method} {path} failed: {error!r}") from error
        finally:
            connection.close()
        expect(response.status < 300, f"{method} {path} returned {response.status}", content)
        return json.loads(content)

    def evaluate(self, condition: str, echoed: dict[str, Any] | None = None) -> tuple[Evaluation, str]:
        """Runs a plan with the condition. Returns the result and the error message, if any."""
        steps = [{"id": "test", "uses": ECHO, "with": {}, "when": condition}]
        if echoed:
            steps.append({"id": "bindings", "uses": ECHO, "with": {"$literal": echoed}})
        intent = {"workspaceId": "demo", "text": "Run a CEL conformance test", "draft": {"steps": steps}}
        receipt = self.request("POST", "/v1/intents", intent)
        path = f"/v1/executions/{receipt['executionId']}?atLeast={receipt['position']}"
        deadline = time.monotonic() + WITHIN_S
        while True:
            time.sleep(POLL_S)
            execution = self.request("GET", path)["execution"]
            if execution["status"] in ("completed", "failed", "rejected"):
                break
            expect(time.monotonic() < deadline, f"{condition!r} did not finish in {WITHIN_S} s", json.dumps(execution))
        for finding in execution.get("findings", []):
            if finding["code"] == "WHEN_INVALID":
                return Evaluation.REJECTED, finding["message"]
        step: dict[str, Any] = next((step for step in execution.get("steps", []) if step["id"] == "test"), {})
        match execution["status"], step.get("status"):
            case "completed", "completed":
                return Evaluation.TRUE, ""
            case "completed", "skipped":
                return Evaluation.FALSE, ""
            # A step that fails before its first attempt has an undecidable condition.
            case "failed", "failed" if step["errorCode"] == "STEP_FAILED" and step["attempts"] == 0:
                return Evaluation.ERROR, step["errorMessage"].removesuffix(f": {condition}")
        raise Failed(f"unexpected result for {condition!r}\n{json.dumps(execution)}")

    def calibrate(self) -> None:
        controls = {"1 == 1": Evaluation.TRUE, "1 == 2": Evaluation.FALSE, "1 / 0 == 1": Evaluation.ERROR}
        for condition, expected in controls.items():
            actual, message = self.evaluate(condition)
            expect(actual == expected, f"`{condition}`: expected {expected}, got {actual}", message)
        for feature, condition in PROBES.items():
            actual, message = self.evaluate(condition)
            expect(actual == Evaluation.REJECTED, f"the compiler accepts the probe for {feature}: update PROBES")
            pattern = re.sub(r"\d+", r"\\d+", re.escape(message))
            self.features[feature] = re.compile(pattern.replace(PROBE_NAME, r"(?P<name>\S+)", 1))

    def unsupported_feature(self, expression: str, message: str) -> str | None:
        """Returns the unsupported feature that caused a rejection, if any."""
        for feature, pattern in self.features.items():
            if found := pattern.fullmatch(message):
                if feature != "function":
                    return feature
                if found["name"] in ("all", "exists"):
                    return "extension macro with two variables"
                # The manual lists `map` without restrictions, and its three-argument form is standard CEL.
                return None if found["name"] == "map" else f"function `{found['name']}`"
        code = STRING_OR_COMMENT.sub("''", expression)
        return next((feature for feature, syntax in UNSUPPORTED_SYNTAX.items() if syntax.search(code)), None)

    def classify(self, test: Any) -> tuple[Outcome, str, str]:
        try:
            condition, expected = comparison(test)
            condition, echoed = bind(test, condition)
        except Inexpressible as reason:
            return Outcome.UNSUPPORTED, "", str(reason)
        actual, message = self.evaluate(condition, echoed)
        if actual == Evaluation.REJECTED and (feature := self.unsupported_feature(test.expr, message)):
            return Outcome.UNSUPPORTED, "", feature
        if actual in (Evaluation.REJECTED, Evaluation.ERROR):
            return Outcome.FAILED if expected else Outcome.PASSED, expected or "an error", f"{actual}: {message}"
        if expected is None:
            return Outcome.FAILED, "an error", "a value"
        if actual == Evaluation.TRUE:
            return Outcome.PASSED, expected, expected
        return Outcome.FAILED, expected, f"not {expected}"

    def measure(self) -> None:
        self.results = [Result(file, name, test.expr, *self.classify(test)) for file, name, test in self.tests]


def report(results: list[Result], verbose: bool) -> None:
    for result in results:
        if verbose or result.outcome == Outcome.FAILED:
            print(f"\n{result.outcome}: {result.file}/{result.name}\n  expression  {result.expression!r}")
            if result.outcome == Outcome.UNSUPPORTED:
                print(f"  reason      {result.detail}")
            else:
                print(f"  expected    {result.expected}\n  actual      {result.detail}")

    print("\nUnsupported tests by reason")
    reasons = Counter(result.detail for result in results if result.outcome == Outcome.UNSUPPORTED)
    for reason, count in reasons.most_common():
        print(f"{count:6}  {reason}")

    rows: dict[str, Counter[Outcome]] = {}
    for result in results:
        rows.setdefault(result.file, Counter())[result.outcome] += 1
    total = Counter(result.outcome for result in results)
    print(f"\n{'file':16}{'tests':>6}" + "".join(f"{outcome:>13}" for outcome in Outcome))
    for file, counts in [*rows.items(), ("total", total)]:
        print(f"{file:16}{counts.total():6}" + "".join(f"{counts[outcome]:13}" for outcome in Outcome))
    passed, supported = total[Outcome.PASSED], total[Outcome.PASSED] + total[Outcome.FAILED]
    print(f"\nSupported subset: {supported} of {len(results)} tests ({supported / len(results):.1%})")
    if supported:
        print(f"Pass rate of the supported subset: {passed} of {supported} ({passed / supported:.1%})")


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("spec", type=Path, metavar="CEL_SPEC", help="a checkout of google/cel-spec")
    parser.add_argument("--verbose", action="store_true", help="also list passed and unsupported tests")
    given = parser.parse_args()
    if not (given.spec / TESTDATA).is_dir():
        parser.error(f"{given.spec / TESTDATA} does not exist: specify a checkout of google/cel-spec")
    if not (given.binaries / "controlplane").is_file():
        parser.error(f"no `controlplane` in {given.binaries}: build it, or specify its folder with --binaries")
    with tempfile.TemporaryDirectory(prefix="cel-") as root:
        check = Conformance(given.binaries.resolve(), Path(root).resolve(), given.spec.resolve())
        parts = [
            ("the tests are loaded", check.load),
            ("the control plane is running", check.start),
            ("the control conditions have the expected results", check.calibrate),
            ("the tests have run", check.measure),
        ]
        if not run_parts(parts, check.processes):
            return 2
    report(check.results, given.verbose)
    return 0


if __name__ == "__main__":
    sys.exit(main())
