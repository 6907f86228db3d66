"""Small disks for a broker's store: one that can be filled and freed, and one that can simulate a power failure."""

import errno
import filecmp
import os
import subprocess
import tempfile
from pathlib import Path

from network import Impossible

BALLAST_STEP_BYTES = 1 << 20
# The prefix of a mount's source. It is followed by the process ID of the run that owns the mount.
OWNER = "cpchaos-"


class Disk:
    """A tmpfs. Like a real disk, it outlives any process."""

    def __init__(self, path: Path, size_mib: int) -> None:
        self.path = path
        self.ballast = path / "ballast"
        path.mkdir()
        run = subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={size_mib}m,mode=0700", f"{OWNER}{os.getpid()}", str(path)],
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        if run.returncode != 0:
            path.rmdir()
            raise Impossible(run.stderr.strip())

    def fill(self) -> None:
        """Fills the disk completely."""
        with open(self.ballast, "ab", buffering=0) as ballast:
            step = BALLAST_STEP_BYTES
            while step:
                try:
                    ballast.write(bytes(step))
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    step //= 2

    def free(self) -> None:
        self.ballast.unlink(missing_ok=True)

    def used_mib(self) -> int:
        usage = os.statvfs(self.path)
        return (usage.f_blocks - usage.f_bfree) * usage.f_frsize >> 20

    def close(self) -> None:
        command = ["umount", "--lazy", str(self.path)]
        subprocess.run(command, capture_output=True, check=False)


class CachedDisk:
    """An ext4 file system in an image. Like a real disk, the image contains only what the kernel has flushed."""

    def __init__(self, path: Path, size_mib: int) -> None:
        self.path = path
        self.image = path.with_suffix(".img")
        path.mkdir()
        must("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", self.image, f"{size_mib}M")
        must("mount", "-o", "loop", self.image, path)

    def sync(self) -> None:
        must("sync", "--file-system", self.path)

    def lose_power(self) -> None:
        """Discards everything that is only in the kernel's cache. No process may still be using the disk."""
        copy = self.image.with_suffix(".cut")
        # The kernel may write during a copy. A copy that still equals the image is a consistent snapshot.
        while not (copy.exists() and filecmp.cmp(self.image, copy, shallow=False)):
            must("cp", "--sparse=always", self.image, copy)
        must("umount", self.path)
        copy.replace(self.image)
        must("mount", "-o", "loop", self.image, self.path)

    def close(self) -> None:
        subprocess.run(["umount", "--lazy", self.path], capture_output=True, check=False)


def must(*command: str | Path) -> None:
    try:
        subprocess.run(command, capture_output=True, text=True, check=True)
    except subprocess.CalledProcessError as error:
        raise Impossible(f"`{command[0]}` failed: {error.stderr.strip()}") from error
    except FileNotFoundError as error:
        raise Impossible(f"`{command[0]}` is not installed") from error


def why_not() -> str | None:
    """Returns the reason that a small disk cannot be mounted here, or None if it can."""
    if os.geteuid() != 0:
        return "mounting a small disk needs root"
    unmount_left_behind()
    with tempfile.TemporaryDirectory() as scratch:
        try:
            Disk(Path(scratch) / "disk", 1).close()
        except (Impossible, OSError) as reason:
            return f"cannot mount a small disk: {reason}"
    return None


def unmount_left_behind() -> None:
    """Unmounts the disks of runs that were killed before they could clean up."""
    for line in Path("/proc/mounts").read_text().splitlines():
        source, path, *_ = line.split()
        if source.startswith(OWNER) and not Path("/proc", source.removeprefix(OWNER)).exists():
            subprocess.run(["umount", "--lazy", path], capture_output=True, check=False)
