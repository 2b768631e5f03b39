"""Runs the development container of `posthorn new` in a chroot, without a container engine.

usage: dev_container.py ROOT PACKAGES cpp|python|ts     as root, with unshare --mount --pid --fork

ROOT is a minimal Debian 13, which the test changes. For cpp, it has the Debian release of the packages.
Only apt uses the network. The SDKs' dependencies are copies of those on this machine.
"""
import ctypes
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from packages import Root
from portable_manual import MODULES, REGISTRY_PORT, VARIABLES, repack, serve_registry

CLONE_NEWNET = 0x40000000
WORKSPACE = "/workspaces/shop"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# For each language: its packages, the README's commands that test and serve, and the counter's message.
PROJECTS = {
    "cpp": ("*.deb", "CXX=clang++ meson setup build && ninja -C build all test", "./build/shop", "Add"),
    "python": ("posthorn_*.whl", "pip install pytest && pytest", "python -m posthorn dev app.py", "add"),
    "ts": ("posthorn-*.tgz", "npm test && npm run types && npm run lint", "npm run dev", "add"),
}


def create_project(root, packages, language):
    """Returns the project's folder. Its files have CRLF line endings, as in a checkout on Windows."""
    [archive] = packages.glob("posthorn-*-linux-*.tar.gz")
    subprocess.run(["tar", "-xf", archive, "--strip-components=1", "-C", root.inner("/opt")], check=True)
    root.run("/opt/bin/posthorn", "new", "--lang", language, WORKSPACE)
    folder = Path(root.inner(WORKSPACE))
    for file in filter(Path.is_file, folder.rglob("*")):
        file.write_bytes(file.read_bytes().replace(b"\n", b"\r\n"))
    return folder


def build_image(root, file):
    """Returns the variables that the file sets."""
    variables = []
    for word, rest in re.findall(r"(?m)^([A-Z]+) (.*)$", file.read_text(encoding="utf-8")):
        if word == "RUN":
            root.run("sh", "-c", rest)
        elif word == "ENV":
            variables.append(rest)
        else:
            assert word in ("FROM", "USER"), f"the test cannot run {word}"
    return variables


def leave_network():
    assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "cannot create a network namespace"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def test_project(root, packages, language):
    pattern, test, serve, message = PROJECTS[language]
    folder = create_project(root, packages, language)
    text = (folder / ".devcontainer/devcontainer.json").read_text(encoding="utf-8")
    settings = json.loads(text.replace("${containerWorkspaceFolder}", WORKSPACE).replace("${containerEnv:PATH}", PATH))
    user, setup = settings["remoteUser"], settings["postCreateCommand"]
    variables = build_image(root, folder / ".devcontainer" / settings["build"]["dockerfile"])
    variables += [f"HOME=/home/{user}", "PIP_FIND_LINKS=/opt", *map("=".join, settings["remoteEnv"].items())]
    root.run("chown", "-R", f"{user}:", WORKSPACE)
    # Like a new volume, each of these folders is a mount point that belongs to root.
    for mount in settings["mounts"]:
        target = root.inner(mount.partition("target=")[2])
        os.mkdir(target)
        subprocess.run(["mount", "--bind", target, target], check=True)

    def shell(script, check=True):
        return root.run("env", "-C", WORKSPACE, *VARIABLES, *variables, "timeout", "900", "sh", "-ec", script, user=user, check=check)

    if language != "cpp":
        leave_network()
    done = shell(setup, check=False)
    assert done.returncode == 1 and "vendor/ must contain exactly one file named" in done.stderr, done
    (folder / "vendor").mkdir()
    for file in packages.glob(pattern):
        shutil.copy(file, folder / "vendor")
    if language == "ts":
        serve_registry(REGISTRY_PORT)
    elif language == "python":
        for name in MODULES:
            repack(name, Path(root.inner("/opt")))
    # The second run is that of a rebuilt container, which keeps its volumes.
    shell(setup)
    shell(setup)
    if language == "cpp":
        leave_network()
    shell(test)
    # The node ends with the process namespace.
    shell(f"""{serve} >/tmp/log 2>&1 &
        trap 'cat /tmp/log' EXIT
        curl -fsS --retry 60 --retry-delay 1 --retry-all-errors -u guest:guest -H 'Idempotency-Key: first' \\
            localhost:15672/actors/counter/a/{message} --json '{{"amount": 41}}'
        posthorn actors state counter/a | grep 41
        curl -fsS localhost:15672/ | grep -i '<!doctype html'""")


def main(path, packages, language):
    assert os.getpid() == 1, "run this with unshare --mount --pid --fork"
    root = Root(os.path.abspath(path))
    subprocess.run(["mount", "-t", "proc", "proc", root.inner("/proc")], check=True)
    subprocess.run(["mount", "--rbind", "/dev", root.inner("/dev")], check=True)
    # sudo resolves the host name.
    with open(root.inner("/etc/hosts"), "a", encoding="utf-8") as hosts:
        hosts.write(f"127.0.0.1 localhost {os.uname().nodename}\n")
    test_project(root, Path(packages), language)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], sys.argv[3]) if len(sys.argv) == 4 and sys.argv[3] in PROJECTS else __doc__)
