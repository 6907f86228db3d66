"""Generates sample inputs from the JSON Schema of an imported action."""

import math
import random
import re
from typing import Any

from rstr.xeger import Xeger

Schema = dict[str, Any]

# Optional fields below this depth are omitted, so that recursive schemas end.
OPTIONAL_DEPTH = 5
DEPTH_MAX = 24
PATTERN_TRIES = 200
FORMATS = {
    "date-time": "2030-01-02T03:04:05Z",
    "date": "2030-01-02",
    "time": "03:04:05Z",
    "uri": "https://example.org/a",
    "url": "https://example.org/a",
    "email": "someone@example.org",
    "uuid": "3f2b8c1e-5d4a-4b6f-9c7e-1a2b3c4d5e6f",
    "ipv4": "192.0.2.1",
    "ipv6": "2001:db8::1",
    "hostname": "example.org",
    "byte": "YWJj",
    "int64": "12",
    "uint64": "12",
    "decimal": "12.5",
}


class Generator:
    def __init__(self, root: Schema, seed: int, *, optional: bool) -> None:
        self.root = root
        self.optional = optional
        self.random = random.Random(seed)
        self.is_first = seed == 0

    def inputs(self) -> Any:
        # The bridge selects the body's format.
        return {name: value for name, value in self.value(self.root, 0).items() if name != "bodyMediaType"}

    def choose(self, choices: list[Any]) -> Any:
        return choices[0] if self.is_first else self.random.choice(choices)

    def flattened(self, schema: Any, depth: int) -> Schema:
        """Merges a schema with its references, its `allOf` and one of its alternatives."""
        if not isinstance(schema, dict) or depth > DEPTH_MAX:
            return {}
        merged = {key: value for key, value in schema.items() if key not in ("$ref", "allOf", "anyOf")}
        parts = list(schema.get("allOf", []))
        if "$ref" in schema:
            parts.append(self.root["$defs"][schema["$ref"].rsplit("/", 1)[1]])
        if "anyOf" in schema:
            parts.append(self.choose([it for it in schema["anyOf"] if it is True or it.get("type") != "null"] or [{}]))
        for part in parts:
            for key, value in self.flattened(part, depth + 1).items():
                if key == "properties":
                    own = merged.get(key, {})
                    both = {name: {"allOf": [own[name], value[name]]} for name in own if name in value}
                    merged[key] = own | value | both
                elif key == "required":
                    merged[key] = merged.get(key, []) + value
                elif key == "enum" and key in merged:
                    merged[key] = [it for it in merged[key] if it in value] or value
                else:
                    merged.setdefault(key, value)
        return merged

    def value(self, described: Any, depth: int) -> Any:
        schema = self.flattened(described, 0)
        if "enum" in schema:
            return self.choose([it for it in schema["enum"] if it is not None] or [None])
        if "const" in schema:
            return schema["const"]
        kinds = schema.get("type", "object" if "properties" in schema else "array" if "items" in schema else "string")
        kind = kinds if isinstance(kinds, str) else next((it for it in kinds if it != "null"), "null")
        if kind == "null" or depth > DEPTH_MAX:
            return None
        if kind == "object":
            return self.fields(schema, depth)
        if kind == "array":
            # Two items show how they are separated.
            count = 0 if depth >= OPTIONAL_DEPTH else 2 if self.is_first else 1
            count = min(max(count, schema.get("minItems", 0)), schema.get("maxItems", 100))
            return [self.value(schema.get("items"), depth + 1) for _ in range(count)]
        if kind == "boolean":
            return True
        return self.string(schema) if kind == "string" else self.number(schema, kind)

    def fields(self, schema: Schema, depth: int) -> dict[str, Any]:
        properties = schema.get("properties", {})
        names = list(schema.get("required", []))
        if (self.optional and depth < OPTIONAL_DEPTH) or schema.get("minProperties"):
            names += [name for name, field in properties.items() if not self.flattened(field, 0).get("readOnly")]
        elif depth == 0 and "body" in properties:
            names.append("body")
        if not properties and schema.get("additionalProperties") is not False:
            names.append("key")
        other = schema.get("additionalProperties")
        return {name: self.value(properties.get(name, other), depth + 1) for name in dict.fromkeys(names)}

    def number(self, schema: Schema, kind: str) -> float:
        low = schema.get("minimum", schema.get("exclusiveMinimum", 0) + 1)
        high = schema.get("maximum", schema.get("exclusiveMaximum", math.inf) - 1)
        step = schema.get("multipleOf")
        number: float = min(math.ceil(low / step) * step if step else low, high)
        return math.ceil(number) if kind == "integer" else number

    def string(self, schema: Schema) -> str:
        low, high = max(schema.get("minLength", 1), 1), schema.get("maxLength", 10_000)
        plain = FORMATS.get(schema.get("format", ""), f"a{self.random.randrange(10)}".ljust(low, "b")[:high])
        pattern = schema.get("pattern")
        if pattern is None:
            return plain
        guesses = [plain, str(self.random.randrange(10**9)), *FORMATS.values(), "1" * low, "A" * low]
        for number in range(PATTERN_TRIES):
            try:
                text = guesses[number] if number < len(guesses) else str(Xeger(self.random).xeger(pattern))
                if low <= len(text) <= high and re.search(pattern, text):
                    return text
            except (re.error, KeyError, ValueError):
                break
        return plain
