"""A timeline of the run, printed live and kept for the report."""

import sys
import threading
import time
from typing import Any


class Chronicle:
    def __init__(self) -> None:
        self.began = time.time()
        self.lines: list[dict[str, Any]] = []
        self.lock = threading.Lock()

    def tell(self, topic: str, text: str, **facts: Any) -> float:
        at = time.time()
        with self.lock:
            self.lines.append({"at": round(at, 3), "topic": topic, "text": text, **facts})
            print(f"{at - self.began:8.1f}s  {topic:<14} {text}", file=sys.stderr, flush=True)
        return at
