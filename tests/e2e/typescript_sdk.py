"""Runs scripts that import the npm package `posthorn`, as `npm ci && npm run build` leaves it in sdk/typescript."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from harness import poll, require, skip
from subjects import ROOT

SDK = pathlib.Path(os.environ.get("TYPESCRIPT_SDK") or ROOT / "sdk" / "typescript")


def built_sdk():
    if not shutil.which("node") or not (SDK / "dist").is_dir():
        raise skip("the TypeScript SDK is not built")
    return SDK


def project(t):
    """Returns a new folder whose scripts can import the package."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="project-", dir=t.directory))
    (folder / "node_modules").mkdir()
    (folder / "node_modules" / "posthorn").symlink_to(built_sdk())
    (folder / "package.json").write_text('{"type": "module"}\n', encoding="utf-8")
    return folder


def url_of(nodes, login=""):
    """The value of POSTHORN_URL for a node, a list of nodes or a cluster. `login` is USER:PASSWORD."""
    return ",".join(f"ws://{login and login + '@'}127.0.0.1:{each.port}/ws" for each in ([nodes] if hasattr(nodes, "port") else nodes))


class script:
    """A Node.js process that ends with the test. `source` is JavaScript as text, or the pathlib.Path of one such file."""

    def __init__(self, t, nodes, source, *arguments, environment=None, login="", start=True):
        self.folder = project(t)
        self.path, self.log_path = self.folder / "app.mjs", self.folder.with_suffix(".log")
        self.path.write_text(source if isinstance(source, str) else source.read_text(encoding="utf-8"), encoding="utf-8")
        self.command = ["node", str(self.path), *map(str, arguments)]
        self.environment = {**os.environ, "POSTHORN_URL": url_of(nodes, login), "POSTHORND": t.suite.posthornd, **(environment or {})}
        self.process = None
        t.on_exit(self.kill)
        if start:
            self.start()

    def start(self):
        """Starts the process, also after it has ended. Its output begins anew."""
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(self.command, cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)
        return self

    def output(self):
        """Standard output and standard error."""
        return self.log_path.read_text(encoding="utf-8", errors="replace")

    def exited(self):
        return self.process.poll() is not None

    def wait_for(self, text, timeout=30.0):
        try:
            poll(f"the script prints {text!r}", lambda: self.exited() or text in self.output(), timeout)
        except AssertionError:
            sys.stderr.write(self.output())
            raise
        require(text in self.output(), f"the script ended with {self.process.returncode} before it printed {text!r}:\n{self.output()}")
        return self

    def finish(self, timeout=60.0):
        """Waits for the exit code 0, and returns the output."""
        code = self.process.wait(timeout)
        require(code == 0, f"the script ended with {code}:\n{self.output()}")
        return self.output()

    def terminate(self, timeout=30.0):
        self.process.terminate()
        return self.process.wait(timeout)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()


def worker(t, nodes, source, *arguments, **options):
    """Starts a script with `await serve(…)` at its top level, and returns when its last line has run."""
    text = source if isinstance(source, str) else source.read_text(encoding="utf-8")
    return script(t, nodes, text + "\nconsole.log('the worker is ready');\n", *arguments, **options).wait_for("the worker is ready")
