"""The requests that the differential check sends to each server, in order."""

import random
from dataclasses import dataclass, field
from typing import Any, Literal

MIB = 1024 * 1024
# A double cannot represent any of these.
INTEGERS = [2**53 + 1, 2**63 - 1, -(2**63) + 1, 2**64 - 1]
# These look like plan syntax. Servers ignore the extra arguments, but the check compares what each server received.
DOLLARS: dict[str, Any] = {
    "$gte": 1, "filter": {"$ref": "#/a", "all": [{"$literal": {"$in": [1, 2]}}]}, "$literal": "${input.x}",
}  # fmt: skip
NUMBERS: dict[str, Any] = {"ids": INTEGERS, "ratio": 0.1, "huge": 1e300, "nothing": None}
TEXT = 'Grüße 日本語 🙂 e\u0301 "quoted" \\ <b>&amp;</b> {{name}} ${HOME}\r\n\ttab \u2028 end '


@dataclass(frozen=True)
class Request:
    method: Literal["tools/call", "prompts/get", "resources/read"]
    # The name of a tool or prompt, or the URI of a resource.
    name: str
    arguments: dict[str, Any] = field(default_factory=dict)
    # The arguments violate the tool's input schema, or omit one that the prompt requires.
    invalid: bool = False
    # Approve only after the response "pending", then collect the result this way.
    late: Literal["wait", "repeat"] | None = None


@dataclass(frozen=True)
class Edit:
    """A change to a file of both sandboxes, made outside the server."""

    path: str
    text: str


Step = Request | Edit


def call(tool: str, /, **arguments: Any) -> Request:
    return Request("tools/call", tool, arguments)


def invalid(tool: str, /, **arguments: Any) -> Request:
    return Request("tools/call", tool, arguments, invalid=True)


def late(collect: Literal["wait", "repeat"], tool: str, /, **arguments: Any) -> Request:
    return Request("tools/call", tool, arguments, late=collect)


def prompt(name: str, /, **arguments: str) -> Request:
    return Request("prompts/get", name, arguments)


def read(uri: str) -> Request:
    return Request("resources/read", uri)


def shuffled(steps: list[Step], seed: int, count: int) -> list[Step]:
    """Draws with replacement, so that calls repeat and meet states that the fixed order never reaches."""
    quick = [step for step in steps if isinstance(step, Edit) or not step.late]
    return random.Random(seed).choices(quick, k=count)


def filesystem() -> list[Step]:
    move = call("move_file", source="later.txt", destination="docs/moved.txt")
    grow = call("edit_file", path="a.txt", edits=[{"oldText": "one", "newText": "one more"}])
    return [
        call("list_allowed_directories"),
        call("write_file", path="a.txt", content="one\ntwo\n"),
        call("write_file", path="a.txt", content="other\n"),
        call("write_file", path="a.txt", content="one\ntwo\n"),
        call("read_text_file", path="a.txt"),
        grow,
        grow,
        call("read_text_file", path="a.txt"),
        call("read_file", path="a.txt", tail=1),
        call("edit_file", path="a.txt", edits=[{"oldText": "two", "newText": "2"}], dryRun=True),
        call("edit_file", path="a.txt", edits=[{"oldText": "absent " * 300, "newText": ""}]),
        move,
        call("create_directory", path="docs"),
        call("write_file", path="later.txt", content=TEXT),
        move,
        call("read_multiple_files", paths=["docs/moved.txt", "missing.txt"]),
        call("read_text_file", path="missing.txt"),
        Edit("missing.txt", "now it exists\n"),
        call("read_text_file", path="missing.txt"),
        call("read_text_file", path="../outside.txt"),
        call("write_file", path="empty.txt", content="", **DOLLARS),
        call("read_text_file", path="empty.txt", **NUMBERS),
        call("read_media_file", path="sound.wav"),
        call("list_directory", path="."),
        call("list_directory_with_sizes", path=".", sortBy="size"),
        call("directory_tree", path=".", excludePatterns=["*.png"]),
        call("search_files", path=".", pattern="**/*.txt"),
        call("get_file_info", path="a.txt"),
        invalid("write_file", path="b.txt"),
        invalid("read_text_file", path=7),
        late("wait", "write_file", path="late.txt", content="approved late\n"),
        late("repeat", "move_file", source="absent.txt", destination="b.txt"),
    ]


def large_files() -> list[Step]:
    line = "0123456789 abcdefghijklmnopqrstuvwxyz äöü\n"
    return [
        call("read_media_file", path="image.png"),
        call("write_file", path="large.log", content=line * (3 * MIB // len(line.encode()))),
        call("read_text_file", path="large.log"),
    ]


def git() -> list[Step]:
    def run(command: str, **arguments: Any) -> Request:
        return call(f"git_{command}", repo_path=".", **arguments)

    return [
        run("status"),
        run("checkout", branch_name="b"),
        run("create_branch", branch_name="b"),
        run("checkout", branch_name="b"),
        run("checkout", branch_name="main"),
        run("checkout", branch_name="b"),
        Edit("notes.txt", "second\n"),
        run("diff_unstaged"),
        run("add", files=["notes.txt"]),
        run("diff_staged", context_lines=1),
        run("reset"),
        run("add", files=["notes.txt"]),
        run("commit", message="Update the notes"),
        Edit("notes.txt", TEXT),
        run("add", files=["notes.txt"]),
        run("commit", message="Update the notes"),
        run("log", max_count=5, start_timestamp=None),
        run("log", max_count=INTEGERS[0]),
        run("diff", target="main"),
        run("show", revision="HEAD"),
        run("show", revision="unknown"),
        run("branch", branch_type="local", **DOLLARS),
        run("create_branch", branch_name="c", base_branch="main"),
        run("status", **NUMBERS),
        run("add", files=["absent.txt"]),
        invalid("git_commit", repo_path="."),
        invalid("git_add", repo_path=".", files="notes.txt"),
        late("repeat", "git_reset", repo_path="."),
        late("wait", "git_reset", repo_path="."),
    ]


def sqlite() -> list[Step]:
    select = call("read_query", query="SELECT * FROM items")
    insert = call("write_query", query=f"INSERT INTO items VALUES ({INTEGERS[1]}, 'bolt')")
    return [
        select,
        insert,
        call("create_table", query="CREATE TABLE items (id INTEGER, name TEXT)"),
        select,
        insert,
        select,
        insert,
        select,
        call("list_tables"),
        call("describe_table", table_name="items", **DOLLARS),
        call("write_query", query="UPDATE items SET id = id - 1", **NUMBERS),
        call("write_query", query="DELETE FROM items WHERE rowid = 1"),
        call("read_query", query="DROP TABLE items"),
        read("memo://insights"),
        call("append_insight", insight=TEXT),
        call("append_insight", insight=TEXT),
        read("memo://insights"),
        prompt("mcp-demo", topic="bolts"),
        Request("prompts/get", "mcp-demo", invalid=True),
        invalid("read_query"),
        invalid("append_insight", insight=["a"]),
        late("wait", "write_query", query="INSERT INTO items VALUES (1, 'nut')"),
        late("repeat", "write_query", query="INSERT INTO items VALUES (1, 'nut')"),
    ]


def memory() -> list[Step]:
    entities = [
        {"name": "bolt", "entityType": "part", "observations": [TEXT]},
        {"name": "$ref", "entityType": "$literal", "observations": []},
    ]
    relations = [{"from": "bolt", "to": "$ref", "relationType": "needs"}]
    create = call("create_entities", entities=entities)
    observe = call("add_observations", observations=[{"entityName": "bolt", "contents": ["steel"]}])
    return [
        call("read_graph"),
        observe,
        create,
        observe,
        create,
        call("create_relations", relations=relations, **DOLLARS),
        call("read_graph"),
        read("memory://knowledge-graph"),
        call("search_nodes", query="steel", **NUMBERS),
        call("delete_observations", deletions=[{"entityName": "bolt", "observations": ["steel"]}]),
        observe,
        call("open_nodes", names=["bolt", "$ref", "absent"]),
        call("delete_relations", relations=relations),
        call("delete_entities", entityNames=["bolt"]),
        create,
        read("memory://knowledge-graph"),
        invalid("create_entities", entities=[{"name": "nut"}]),
        invalid("open_nodes", names="bolt"),
        late("wait", "delete_entities", entityNames=["$ref"]),
        late("repeat", "delete_entities", entityNames=["bolt"]),
    ]


def everything(url: str) -> list[Step]:
    """`url` is the check's own web server. Always pass `data` to the gzip tool: its default is a public URL."""
    gzip = "gzip-file-as-resource"
    return [
        call("echo", message=TEXT),
        call("echo", message="", **DOLLARS),
        call("get-sum", a=INTEGERS[0], b=0.1, **NUMBERS),
        call("get-annotated-message", messageType="error", includeImage=True),
        call("get-annotated-message", messageType="debug"),
        call("get-env"),
        call("get-resource-links", count=4),
        call("get-resource-reference"),
        call("get-resource-reference", resourceType="Blob", resourceId=2),
        call("get-resource-reference", resourceId=-1),
        call("get-structured-content", location="Chicago"),
        call("get-tiny-image"),
        call(gzip, name="a.gz", data=f"{url}/page.txt", outputType="resource"),
        call(gzip, name="b.gz", data="data:text/plain,hello"),
        read("demo://resource/session/b.gz"),
        call("toggle-simulated-logging"),
        call("toggle-simulated-logging"),
        call("toggle-subscriber-updates"),
        call("toggle-subscriber-updates"),
        call("trigger-long-running-operation", duration=0.6, steps=3),
        call("simulate-research-query", topic="bolts"),
        call("trigger-elicitation-request"),
        call("trigger-url-elicitation", url=f"{url}/page.txt", elicitationId="page"),
        read("demo://resource/static/document/features.md"),
        read("demo://resource/dynamic/text/1"),
        read("demo://resource/dynamic/blob/2"),
        read("demo://resource/dynamic/text/invalid"),
        prompt("simple-prompt"),
        prompt("args-prompt", city=TEXT, state="$ref"),
        Request("prompts/get", "args-prompt", invalid=True),
        prompt("completable-prompt", department="Sales", name="first"),
        prompt("resource-prompt", resourceType="Text", resourceId="3"),
        invalid("echo", message=7),
        invalid("get-structured-content", location="Atlantis"),
        late("wait", gzip, name="c.gz", data=f"{url}/page.txt"),
        late("repeat", gzip, name="d.gz", data=f"{url}/page.txt", outputType="resource"),
    ]


def slow_call() -> list[Step]:
    """An allowed call that takes longer than the control plane waits for an approver."""
    return [call("trigger-long-running-operation", duration=4, steps=2)]
