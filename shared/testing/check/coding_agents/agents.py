"""Starts the real coding agents, with telemetry and updates off, and drives them through the scripted model."""

import json
import queue
import shutil
import subprocess
import threading
from abc import ABC, abstractmethod
from pathlib import Path
from typing import ClassVar

from coding_agents.model import Call, Json, Model
from harness import WITHIN_S, Failed, Processes, expect

PROMPT = "Work."


class Agent(ABC):
    """An agent with its own home directory and project. Its own permission rules allow everything."""

    name: ClassVar[str]
    shell_tool: ClassVar[str]

    def __init__(self, root: Path, modules: Path, processes: Processes) -> None:
        self.modules = modules
        self.processes = processes
        self.model = Model()
        self.home = root / self.name / "home"
        self.project = root / self.name / "project"
        self.log = root / self.name / "agent.log"
        self.env = {"HOME": str(self.home), "PATH": f"{root / 'bin'}:/usr/bin:/bin"}
        self.project.mkdir(parents=True)
        self.configure()

    @abstractmethod
    def configure(self) -> None:
        """Writes the user's settings, before enrollment."""

    @abstractmethod
    def command(self) -> list[str]: ...

    @abstractmethod
    def write(self, path: str) -> str:
        """Creates a file with the agent's own tool, and returns the result."""

    @abstractmethod
    def turn_hooks_off(self) -> None:
        """Does what a user can to run without hooks. Managed settings must override it."""

    def add_server(self, name: str, server: Json, denied: str) -> Path:
        """Adds an MCP server to the project, without one of its tools. Returns the file with its entry."""
        raise NotImplementedError

    def call_server(self, server: str, tool: str) -> str:
        return self.call(f"mcp__{server}__{tool}", {})

    def save_in_project(self, path: str, text: str) -> Path:
        (self.project / path).parent.mkdir(exist_ok=True)
        (self.project / path).write_text(text)
        return self.project / path

    def save(self, path: str, text: str) -> None:
        (self.home / path).parent.mkdir(parents=True, exist_ok=True)
        (self.home / path).write_text(text)

    def start(self) -> None:
        self.process = self.processes.start(self.command(), self.log, cwd=self.project, env=self.env)

    def call(self, tool: str, arguments: Json | str, namespace: str | None = None) -> str:
        """Has the model make a call, and returns the result that it receives."""
        self.model.calls.put(Call(tool, arguments, namespace))
        try:
            return self.model.results.get(timeout=WITHIN_S)
        except queue.Empty:
            raise Failed(f"{self.name} returned no result\n{self.log.read_text()}") from None

    def shell(self, command: str) -> str:
        return self.call(self.shell_tool, {"command": command, "description": "Run a command"})

    def finish(self) -> None:
        self.model.calls.put(None)
        expect(self.processes.wait(self.process, WITHIN_S) == 0, f"{self.name} failed", self.log.read_text())


class Codex(Agent):
    name = "codex"
    shell_tool = "exec_command"
    # Codex runs only the user's hooks that its user has reviewed, and the review is interactive.
    trusts_hooks = True
    CONFIG = """\
model = "gpt-5.5"
model_provider = "scripted"
approval_policy = "never"
sandbox_mode = "danger-full-access"
check_for_update_on_startup = false
analytics.enabled = false
feedback.enabled = false

[model_providers.scripted]
name = "scripted"
base_url = "{url}/v1"
wire_api = "responses"
"""

    def configure(self) -> None:
        self.save(".codex/config.toml", self.CONFIG.format(url=self.model.url))

    def turn_hooks_off(self) -> None:
        self.trusts_hooks = False
        self.save(".codex/config.toml", "features.hooks = false\n" + self.CONFIG.format(url=self.model.url))

    def command(self) -> list[str]:
        codex = next(self.modules.glob("@openai/codex-*/vendor/*/bin/codex"))
        trust = ["--dangerously-bypass-hook-trust"] if self.trusts_hooks else []
        return [str(codex), "exec", "--skip-git-repo-check", *trust, PROMPT]

    def shell(self, command: str) -> str:
        return self.call(self.shell_tool, {"cmd": command})

    def add_server(self, name: str, server: Json, denied: str) -> Path:
        trust = f'[projects."{self.project}"]\ntrust_level = "trusted"\n'
        self.save(".codex/config.toml", self.CONFIG.format(url=self.model.url) + trust)
        # Without `required`, the first turn can start before the server.
        fields = {"command": server["command"], "args": server["args"], "disabled_tools": [denied], "required": True}
        lines = []
        for table, values in ((name, fields), (f"{name}.env", server["env"])):
            lines += [f"[mcp_servers.{table}]", *(f"{key} = {json.dumps(it)}" for key, it in values.items()), ""]
        return self.save_in_project(".codex/config.toml", "\n".join(lines))

    def call_server(self, server: str, tool: str) -> str:
        return self.call(tool, {}, f"mcp__{server.replace('-', '_')}")

    @staticmethod
    def patch(path: str) -> str:
        return f"*** Begin Patch\n*** Add File: {path}\n+hello\n*** End Patch"

    def write(self, path: str) -> str:
        return self.call("apply_patch", self.patch(path))


class Gemini(Agent):
    name = "gemini"
    shell_tool = "run_shell_command"
    SETTINGS: ClassVar[Json] = {
        "general": {"enableAutoUpdate": False, "enableAutoUpdateNotification": False},
        "privacy": {"usageStatisticsEnabled": False},
        "telemetry": {"enabled": False},
        "security": {"auth": {"selectedType": "gemini-api-key"}},
        "model": {"disableLoopDetection": True},
    }

    def configure(self) -> None:
        self.save(".gemini/settings.json", f"// Gemini CLI allows comments.\n{json.dumps(self.SETTINGS, indent=2)}")
        self.save(".gemini/trustedFolders.json", json.dumps({str(self.project): "TRUST_FOLDER"}))
        self.env |= {
            "GEMINI_API_KEY": "scripted",
            "GOOGLE_GEMINI_BASE_URL": self.model.url,
            "GEMINI_CLI_NO_RELAUNCH": "true",
        }

    def turn_hooks_off(self) -> None:
        self.save(".gemini/settings.json", json.dumps(self.SETTINGS | {"hooksConfig": {"enabled": False}}))

    def command(self) -> list[str]:
        gemini = self.modules / "@google/gemini-cli/bundle/gemini.js"
        return [str(shutil.which("node")), str(gemini), "--yolo", "--model", "gemini-2.5-pro", "--prompt", PROMPT]

    def write(self, path: str) -> str:
        return self.call("write_file", {"file_path": path, "content": "hello\n"})

    def add_server(self, name: str, server: Json, denied: str) -> Path:
        settings = {"mcpServers": {name: server | {"excludeTools": [denied]}}}
        return self.save_in_project(".gemini/settings.json", json.dumps(settings, indent=2))

    def call_server(self, server: str, tool: str) -> str:
        return self.call(f"mcp_{server}_{tool}", {})


class Copilot(Agent):
    name = "copilot"
    shell_tool = "bash"

    def configure(self) -> None:
        (self.home / ".copilot").mkdir(parents=True)
        self.env |= {
            "COPILOT_OFFLINE": "true",
            "COPILOT_AUTO_UPDATE": "false",
            "COPILOT_PROVIDER_TYPE": "anthropic",
            "COPILOT_PROVIDER_BASE_URL": self.model.url,
            "COPILOT_PROVIDER_API_KEY": "scripted",
            "COPILOT_MODEL": "claude-sonnet-4.5",
        }

    def turn_hooks_off(self) -> None:
        self.save(".copilot/settings.json", json.dumps({"disableAllHooks": True}))

    def command(self) -> list[str]:
        copilot = next(self.modules.glob("@github/copilot-*/copilot"))
        return [str(copilot), "--allow-all", "--trust-folder", "--prompt", PROMPT]

    def write(self, path: str) -> str:
        return self.call("create", {"path": str(self.project / path), "file_text": "hello\n"})

    def add_server(self, name: str, server: Json, denied: str) -> Path:
        tools = [it for it in ("stock", "account", "customers", "surroundings") if it != denied]
        return self.save_in_project(
            ".mcp.json", json.dumps({"mcpServers": {name: server | {"tools": tools}}}, indent=2)
        )

    def call_server(self, server: str, tool: str) -> str:
        return self.call(f"{server}-{tool}", {})


class ClaudeCode(Agent):
    """Runs as in an editor, which shows Claude Code's permission prompts and returns the user's answers."""

    name = "claude-code"
    shell_tool = "Bash"
    SETTINGS: ClassVar[Json] = {"permissions": {"allow": ["Bash", "Write"]}}
    mode = "default"
    # The ID of the user who started the check. Inside its namespace, every user appears as root.
    user = 0

    def configure(self) -> None:
        self.save(".claude/settings.json", json.dumps(self.SETTINGS))
        self.env |= {
            "ANTHROPIC_AUTH_TOKEN": "scripted",
            "ANTHROPIC_BASE_URL": self.model.url,
            "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
            "CLAUDE_CODE_ENTRYPOINT": "claude-vscode",
            "DISABLE_AUTOUPDATER": "1",
            "DISABLE_ERROR_REPORTING": "1",
            "DISABLE_TELEMETRY": "1",
        }
        self.accepts = False
        self.prompts: list[Json] = []

    def turn_hooks_off(self) -> None:
        self.save(".claude/settings.json", json.dumps(self.SETTINGS | {"disableAllHooks": True}))

    def command(self) -> list[str]:
        claude = next(self.modules.glob("@anthropic-ai/claude-code-*/claude"))
        protocol = ["--input-format=stream-json", "--output-format=stream-json", "--permission-prompt-tool=stdio"]
        as_user = ["unshare", f"--map-user={self.user}"] if self.user else []
        return [*as_user, str(claude), "--print", "--verbose", *protocol, f"--permission-mode={self.mode}"]

    def start(self) -> None:
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                self.command(), cwd=self.project, env=self.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=log, start_new_session=True,
            )  # fmt: skip
        self.processes.started.append(self.process)
        self.send({"type": "user", "message": {"role": "user", "content": PROMPT}})
        threading.Thread(target=self.answer_prompts, daemon=True).start()

    def send(self, message: Json) -> None:
        assert self.process.stdin
        self.process.stdin.write(json.dumps(message).encode() + b"\n")
        self.process.stdin.flush()

    def answer_prompts(self) -> None:
        assert self.process.stdin
        assert self.process.stdout
        for message in map(json.loads, self.process.stdout):
            if message["type"] == "result":
                self.process.stdin.close()
            elif message["type"] == "control_request":
                self.prompts.append(message["request"])
                accepted = {"behavior": "allow", "updatedInput": message["request"]["input"]}
                answer = accepted if self.accepts else {"behavior": "deny", "message": "The user declined."}
                response = {"subtype": "success", "request_id": message["request_id"], "response": answer}
                self.send({"type": "control_response", "response": response})

    def write(self, path: str) -> str:
        return self.call("Write", {"file_path": str(self.project / path), "content": "hello\n"})

    def add_server(self, name: str, server: Json, denied: str) -> Path:
        permissions = {"allow": [f"mcp__{name}"], "deny": [f"mcp__{name}__{denied}"]}
        self.save(".claude/settings.json", json.dumps({"permissions": permissions, "enabledMcpjsonServers": [name]}))
        return self.save_in_project(".mcp.json", json.dumps({"mcpServers": {name: server}}, indent=2))
