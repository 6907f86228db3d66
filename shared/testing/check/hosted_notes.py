"""A hosted MCP server behind `oidc-provider`, and a user who signs in to it."""

import json
import re
import shutil
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any

from dependencies import install_node
from harness import WITHIN_S, Failed, Processes, expect

SOURCES = Path(__file__).resolve().parent / "notes_server"
PAGES_MAX = 12


class HostedNotes:
    def __init__(self, directory: Path, processes: Processes) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        install_node(SOURCES, directory)
        for source in (SOURCES / "tsconfig.json", *SOURCES.glob("*.ts")):
            shutil.copy(source, directory)
        built = subprocess.run(["node_modules/.bin/tsc"], cwd=directory, capture_output=True, text=True, check=False)
        expect(built.returncode == 0, "the hosted server does not compile", built.stdout + built.stderr)
        log = directory / "hosted.log"
        processes.until(processes.start(["node", "main.js"], log, cwd=directory), log, "ready http")
        addresses: tuple[str, str] = re.findall(r"ready (http\S+) (\S+)", log.read_text())[0]
        self.issuer, self.url = addresses

    def control(self, command: str = "state") -> dict[str, list[str]]:
        """Runs a command of `main.ts`."""
        with urllib.request.urlopen(
            urllib.parse.urljoin(self.url, f"/control/{command}"), timeout=WITHIN_S
        ) as response:
            state: dict[str, list[str]] = json.load(response)
        return state


class NoRedirects(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_: Any, **__: Any) -> None:
        return None


class Browser:
    """One person's browser, which keeps their session at the issuer."""

    def __init__(self, account: str) -> None:
        self.account = account
        self.opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(), NoRedirects())

    def sign_in(self, link: str) -> str:
        """Signs in and consents. Returns the address to which the issuer redirects, without opening it."""
        url = link
        form = None
        for _ in range(PAGES_MAX):
            if urllib.parse.urlsplit(url).netloc != urllib.parse.urlsplit(link).netloc:
                return url
            try:
                with self.opener.open(url, form, timeout=WITHIN_S) as page:
                    prompt = re.findall(r'name="prompt" value="(\w+)"', page.read().decode())[0]
                form = urllib.parse.urlencode({"prompt": prompt, "login": self.account, "password": "any"}).encode()
            except urllib.error.HTTPError as response:
                expect("Location" in response.headers, f"the issuer returned {response.code}", response.read().decode())
                url = urllib.parse.urljoin(url, response.headers["Location"])
                form = None
        raise Failed("the issuer did not redirect back")
