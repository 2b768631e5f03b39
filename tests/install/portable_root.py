"""A minimal system without a compiler or a network, in which an ordinary user tries the portable packages."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile

from packages import Root

USER = "65534"


def enter(path):
    """The caller must be in mount, network and process namespaces of its own."""
    assert os.getpid() == 1, "run this with unshare --mount --net --pid --fork"
    root = Root(os.path.abspath(path))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "proc", "proc", root.inner("/proc")], check=True)
    pathlib.Path(root.inner("/etc/hosts")).write_text("127.0.0.1 localhost\n", encoding="ascii")
    for program in ("cc", "c++", "gcc", "g++", "clang", "posthornd"):
        assert root.run("sh", "-c", f"command -v {program}", check=False).returncode != 0, f"the system has {program}"
    return root


@contextlib.contextmanager
def home_with(root, files, prefix="user-"):
    """Yields the path within the system of a temporary home folder, which contains copies of the files."""
    with tempfile.TemporaryDirectory(prefix=prefix, dir=root.inner("/home")) as folder:
        for file in files:
            shutil.copy(file, folder)
        home = folder.removeprefix(root.path)
        root.run("chown", "-R", f"{USER}:{USER}", home)
        yield home
