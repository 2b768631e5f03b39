"""One run of the user's program under `dev`, with the files that it has imported."""

import json
import os
import sys
import threading
from argparse import Namespace
from collections import deque

from .child import Child
from .watching import version_of


class DevWorker(Child):
    """`served` has each service and release that it has begun to serve. The reader removes them."""

    def __init__(self, options: Namespace, url: str) -> None:
        self.served: deque[tuple[str, str]] = deque()
        self._versions = {} if options.is_module else {options.file: version_of(options.file)}
        reading, writing = os.pipe()
        arguments = json.dumps([writing, options.is_module, options.file])
        command = [sys.executable, "-u", "-P", "-m", "posthorn._dev.program", arguments]
        super().__init__(command, env={**os.environ, "POSTHORN_URL": url, "POSTHORN_DEV": "1"}, pass_fds=[writing])
        os.close(writing)
        threading.Thread(target=self._read_reports, args=[reading], daemon=True).start()

    def changed_file(self) -> str | None:
        """Polling also works for editors that replace a file, and for folders that are mounted into a container."""
        return next((path for path, version in self._versions.copy().items() if version_of(path) != version), None)

    def _read_reports(self, pipe: int) -> None:
        with open(pipe, "rb") as lines:
            for line in lines:
                match json.loads(line):
                    case "service", service, release:
                        self.served.append((service, release))
                    case "file", path, version:
                        self._versions.setdefault(path, version)
