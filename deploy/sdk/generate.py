#!/usr/bin/env python3
"""Generates the operation types for both packages from `schemas/http/openapi.json`.

Run it after that file changes, then build the TypeScript package. With `--check`, it writes nothing and exits with code
1 if the generated files are out of date.
"""

import argparse
import json
import keyword
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

HERE = Path(__file__).resolve().parent
API = HERE.parents[1] / "schemas" / "http" / "openapi.json"
PYTHON = HERE / "python" / "src" / "control_plane" / "operations.py"
TYPESCRIPT = HERE / "typescript" / "src" / "operations.ts"
WIDTH = 120
REFERENCE = "#/components/schemas/"
ORIGIN = "Written by deploy/sdk/generate.py from schemas/http/openapi.json."

Schema = dict[str, Any]


class Operation(NamedTuple):
    name: str
    input: str
    output: str
    # True if the operation requires no input.
    is_free: bool
    # True if repeated requests are deduplicated by `Idempotency-Key`.
    has_key: bool


class Member(NamedTuple):
    name: str
    type: str
    is_required: bool
    description: str


class Language(NamedTuple):
    """The type syntax of one language."""

    text: str
    whole: str
    number: str
    truth: str
    anything: str
    array: str
    record: str

    def literal(self, values: list[Any]) -> str:
        spelt = [json.dumps(value) for value in values]
        return f"Literal[{', '.join(spelt)}]" if self is PY else " | ".join(spelt)

    def type(self, schema: Schema) -> str:
        """Returns the type of a value. A nullable field is treated as optional, because the API omits null fields."""
        if "$ref" in schema:
            return str(schema["$ref"]).removeprefix(REFERENCE)
        for choice in ("anyOf", "oneOf"):
            if choice in schema:
                return self.any_of([part for part in schema[choice] if part != {"type": "null"}])
        if "const" in schema:
            return self.literal([schema["const"]])
        if "enum" in schema:
            return self.literal(schema["enum"])
        named = schema.get("type")
        kinds = [kind for kind in ([named] if isinstance(named, str) else named or []) if kind != "null"]
        return " | ".join(self.of(kind, schema) for kind in kinds) or self.anything

    def any_of(self, parts: list[Schema]) -> str:
        # One `Literal` for all strings is more readable than one per string.
        texts = [value for part in parts for value in part.get("enum", [part["const"]] if "const" in part else [])]
        others = [self.type(part) for part in parts if "enum" not in part and "const" not in part]
        return " | ".join(([self.literal(texts)] if texts else []) + others)

    def of(self, kind: str, schema: Schema) -> str:
        if kind == "array":
            items = self.type(schema.get("items", {}))
            return self.array % (f"({items})" if self is TS and " | " in items else items)
        if kind == "object":
            values = schema.get("additionalProperties")
            named = [*schema.get("patternProperties", {}).values(), *([values] if isinstance(values, dict) else [])]
            return self.record % (self.type(named[0]) if named else self.anything)
        return {"string": self.text, "integer": self.whole, "number": self.number, "boolean": self.truth}[kind]


PY = Language("str", "int", "float", "bool", "Any", "list[%s]", "dict[str, %s]")
TS = Language("string", "number", "number", "boolean", "unknown", "%s[]", "Record<string, %s>")


def operations(api: Schema) -> list[Operation]:
    found = []
    for path, methods in api["paths"].items():
        asked = methods.get("post", {})
        name = path.removeprefix("/v1/")
        if asked.get("summary") != f"controlPlane.{name}":
            continue
        answer = asked["responses"]["200"]["content"]["application/json"]["schema"]["$ref"]
        given = asked["requestBody"]["content"]["application/json"]["schema"]["$ref"].removeprefix(REFERENCE)
        is_free = not api["components"]["schemas"][given].get("required")
        has_key = any(header["name"] == "Idempotency-Key" for header in asked["parameters"])
        found.append(Operation(name, given, answer.removeprefix(REFERENCE), is_free, has_key))
    return sorted(found)


def references(schema: Any) -> Iterator[str]:
    if isinstance(schema, dict):
        if "$ref" in schema:
            yield schema["$ref"].removeprefix(REFERENCE)
        for value in schema.values():
            yield from references(value)
    elif isinstance(schema, list):
        for value in schema:
            yield from references(value)


def reached(api: Schema, names: list[str]) -> dict[str, Schema]:
    """Returns the named schemas and their dependencies, with dependencies first except in cycles."""
    schemas = api["components"]["schemas"]
    found: dict[str, Schema] = {}
    seen: set[str] = set()

    def visit(name: str) -> None:
        if name not in seen:
            seen.add(name)
            for needed in references(schemas[name]):
                visit(needed)
            found[name] = schemas[name]

    for name in names:
        visit(name)
    return found


def variants(schema: Schema) -> list[Schema]:
    """Returns the object variants of a `oneOf` schema."""
    return [part for part in schema.get("oneOf", []) if "properties" in part]


def needed_by(asked: list[Operation]) -> list[str]:
    return ["Problem", *(name for operation in asked for name in (operation.input, operation.output))]


def members(language: Language, schema: Schema) -> list[Member]:
    required = schema.get("required", [])
    return [
        Member(name, language.type(value), name in required, value.get("description", ""))
        for name, value in schema["properties"].items()
    ]


def wrapped(text: str, indent: str, first: str, then: str) -> list[str]:
    """Wraps a description into comment lines. Its paragraphs may already contain line breaks."""
    room = WIDTH - len(indent) - max(len(first), len(then))
    lines = [line for part in text.split("\n\n") for line in textwrap.wrap(part, room, break_long_words=False)]
    return [f"{indent}{then if number else first}{line}" for number, line in enumerate(lines)]


def alias(begin: str, type: str, end: str = "") -> list[str]:
    """Returns a type alias, split across lines if it is a long list of strings."""
    if len(begin + type + end) <= WIDTH:
        return [begin + type + end]
    parts = textwrap.wrap(type.removeprefix("Literal[").removesuffix("]"), WIDTH - 4, break_long_words=False)
    if type.startswith("Literal["):
        return [f"{begin}Literal[", *(f"    {part}" for part in parts), "]"]
    return [begin.rstrip(), *(f"  {part}" for part in parts[:-1]), f"  {parts[-1]}{end}"]


def python(api: Schema) -> str:
    asked = operations(api)
    lines = [
        '"""The operations of the API with their inputs and outputs.', "", ORIGIN, '"""', "",
        "# Each overload has its own literal, so mypy need not compare all pairs for overlap.",
        '# mypy: disable-error-code="performance-limit"', "",
        "from __future__ import annotations", "", "from typing import Any, Literal, NotRequired, TypedDict, overload",
    ]  # fmt: skip

    def record(name: str, schema: Schema) -> None:
        if any(keyword.iskeyword(member) or not member.isidentifier() for member in schema["properties"]):
            types = {each.name: each.type if each.is_required else f"NotRequired[{each.type}]"
                     for each in members(PY, schema)}  # fmt: skip
            lines.extend(["", f'{name} = TypedDict("{name}", {{', *(f"    {json.dumps(member)}: {json.dumps(type)},"
                          for member, type in types.items()), "})"])  # fmt: skip
            return
        lines.extend(["", "", f"class {name}(TypedDict):"])
        text = " ".join(schema.get("description", "").split()).replace("\\", "\\\\")
        if text:
            lines.extend([*wrapped(f'{text}"""', "    ", '"""', ""), ""])
        for member in members(PY, schema):
            lines.extend(wrapped(member.description, "    ", "# ", "# "))
            lines.append(f"    {member.name}: {member.type if member.is_required else f'NotRequired[{member.type}]'}")
        if not schema["properties"]:
            lines.append("    pass")

    for name, schema in reached(api, needed_by(asked)).items():
        if "properties" in schema:
            record(name, schema)
        elif objects := variants(schema):
            names = [f"{name}{number}" for number in range(1, len(objects) + 1)]
            for one, part in zip(names, objects, strict=True):
                record(one, part)
            lines.extend(["", "", f"{name} = {' | '.join(names)}"])
        else:
            lines.extend(["", *wrapped(schema.get("description", ""), "", "# ", "# ")])
            lines.extend(alias(f"{name} = ", PY.type(schema)))
    for define, name in (("def", "Asks"), ("async def", "AsksAsync")):
        lines.extend(["", "", f"class {name}:", '    """`ask`, with the types of each operation."""'])
        for operation in asked:
            lines.extend(["", "    @overload", f"    {define} ask(",
                f'        self, operation: Literal["{operation.name}"], '
                f"input: {operation.input}{' = ...' if operation.is_free else ''}"
                f"{', *,' if operation.has_key else ''}",
                *(["        idempotency_key: str | None = ..."] if operation.has_key else []),
                f"    ) -> {operation.output}: ..."])  # fmt: skip
        wait = "await " if define.startswith("async") else ""
        lines.extend(["", f"    {define} ask(self, operation: str, input: Any = None, *, "
            "idempotency_key: str | None = None) -> Any:",
            '        """Asks for any operation of the API."""',
            f"        return {wait}self._ask(operation, input, idempotency_key)", "",
            f"    {define} _ask(self, operation: str, input: Any, idempotency_key: str | None) -> Any:",
            "        raise NotImplementedError"])  # fmt: skip
    return "\n".join(lines) + "\n"


def typescript(api: Schema) -> str:
    asked = operations(api)
    lines = ["/**", " * The operations of the API with their inputs and outputs.", " *", f" * {ORIGIN}", " */"]

    def described(text: str, indent: str = "") -> list[str]:
        text = text.replace("*/", "*\\/")
        if len(text) + len(indent) + 7 <= WIDTH and "\n" not in text:
            return [f"{indent}/** {text} */"] if text else []
        return [f"{indent}/**", *wrapped(text, indent, " * ", " * "), f"{indent} */"]

    def record(schema: Schema) -> list[str]:
        body = []
        for member in members(TS, schema):
            body.extend(described(member.description, "  "))
            body.append(f"  {member.name}{'' if member.is_required else '?'}: {member.type};")
        return body

    for name, schema in reached(api, needed_by(asked)).items():
        lines.extend(["", *described(schema.get("description", ""))])
        if "properties" in schema:
            lines.extend([f"export interface {name} {{", *record(schema), "}"])
        elif objects := variants(schema):
            parts = ["\n".join(["{", *record(part), "}"]) for part in objects]
            lines.append(f"export type {name} = {' | '.join(parts)};")
        else:
            lines.extend(alias(f"export type {name} = ", TS.type(schema), ";"))
    lines.extend(["", "/** What each operation is given, and what it answers. */", "export interface Operations {"])
    lines.extend(f'  "{each.name}": {{ input: {each.input}; output: {each.output} }};' for each in asked)
    return "\n".join([*lines, "}"]) + "\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--check", action="store_true", help="check that the types are up to date; write nothing")
    options = parser.parse_args()
    api = json.loads(API.read_text())
    written = {PYTHON: python(api), TYPESCRIPT: typescript(api)}
    old = [path for path, text in written.items() if not path.is_file() or path.read_text() != text]
    for path in old:
        if options.check:
            print(f"{path.relative_to(HERE.parents[1])} is out of date: run deploy/sdk/generate.py")
        else:
            path.write_text(written[path])
            print(f"wrote {path.relative_to(HERE.parents[1])}")
    if TYPESCRIPT in old and not options.check:
        print("build it now: cd deploy/sdk/typescript && npm ci && npm run build")
    return int(options.check and bool(old))


if __name__ == "__main__":
    sys.exit(main())
