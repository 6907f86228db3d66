"""The office's tools. Each records the paths that it receives, and a path's folder selects its behavior."""

from pathlib import Path


def receive(paths: list[str]) -> str:
    for path in paths:
        root, _, rest = path.partition("/data/")
        if rest.startswith("broken/"):
            raise RuntimeError(f"no such table in {path}")
        if rest.startswith("flaky/") and not Path(path).exists():
            Path(path).touch()
            raise RuntimeError("the mail server is restarting")
        with Path(root, "received").open("a") as record:
            record.write(f"{path}\n")
        if rest.startswith("lost/"):
            raise RuntimeError("the mail server timed out")
        if rest.startswith("pipes/"):
            # This blocks until the pipe's writer closes it.
            Path(path).read_text()
    return f"saved {paths[0]}" if "/data/private/" in paths[0] else "done"


def save(paths: list[str]) -> str:
    """Saves files."""
    return receive(paths)


def send(paths: list[str]) -> str:
    """Sends files to the auditor."""
    return receive(paths)


def tag(paths: list[str]) -> str:
    """Adds a tag to files."""
    return receive(paths)
