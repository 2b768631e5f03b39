"""Installs, upgrades and runs the built packages against mock registries, which must get no request for a name of ours.

usage: registry_requests.py PACKAGES npm|pip|uv PATH     as root, in namespaces of its own

PATH is the search path for the tools. It is an argument because sudo resets the variable.
"""
import functools
import http.server
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import zipfile
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
sys.path += [str(TREE / "tests/e2e")]
# This import adds the folders of the next two modules to the path.
import subjects  # pylint: disable=unused-import
from local_registry import serve_registry
from python_package import MODULES, repack

# This is 0.5.0, which has a wheel of the SDK under each of the names posthorn-sdk and posthorn.
RELEASE = "4b591413"
NPM_PORT, INDEX_PORT = 4873, 4874
INDEX = f"http://127.0.0.1:{INDEX_PORT}"
VARIABLES = {"LC_ALL": "C.UTF-8", "FOLLOW_SECONDS": "240", "TREE": str(TREE),
             "PIP_CONFIG_FILE": os.devnull, "PIP_INDEX_URL": INDEX, "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PIP_COMPILE": "0",
             "UV_DEFAULT_INDEX": INDEX, "UV_PYTHON": sys.executable, "UV_PYTHON_DOWNLOADS": "never",
             "npm_config_registry": f"http://127.0.0.1:{NPM_PORT}", "npm_config_update_notifier": "false"}
IMPORT = "python -c 'from posthorn import Client, testing'"


class User:
    """A home folder with the packages. The registries append the path of each request to `requests`."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.requests: list[str] = []

    def run(self, script: str, asks_for: str = "") -> None:
        """Runs the script in an empty folder. `asks_for` is the name that a planted fault must request."""
        self.requests.clear()
        with tempfile.TemporaryDirectory(dir=self.home) as folder:
            done = subprocess.run(["bash", "-exc", script], cwd=folder, capture_output=True, text=True, timeout=300, check=False,
                                  env={**VARIABLES, "HOME": str(self.home), "PATH": os.environ["PATH"]})
        assert done.returncode == 0, done.stdout + done.stderr
        ours = [path for path in self.requests if "posthorn" in path.lower()]
        assert asks_for in "".join(ours) if asks_for else not ours, f"{script}\nhas requested {ours}"
        print(f"ok: {len(ours)} of {len(self.requests)} requests name Posthorn: {script.splitlines()[0]}", flush=True)

    def follow_quick_start(self, setup: str, has_pytest: bool = False) -> None:
        """`setup` replaces the page's commands that install the wheels and create the project."""
        page = (TREE / "docs/start/quickstart-python.md").read_text("utf-8").split("\ncd shop\n")[1]
        if has_pytest:
            page = page.replace("pip install pytest\n", "")
        (self.home / "page.md").write_text(f"```sh\n{page}", "utf-8")
        self.run(f'{setup}\npython "$TREE/tests/install/follow.py" ~/page.md .')


def serve_index(folder: Path, requests: list[str]) -> None:
    """Serves Debian's copies of the libraries that the quick start and a build of the SDK need."""
    class Handler(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            requests.append(self.path)

    for name in (*MODULES, "setuptools", "mypy", "ruff"):
        (folder / name).mkdir(parents=True)
    for name in MODULES:
        repack(name, folder / name)
    shutil.copy(next(Path("/usr/share/python-wheels").glob("setuptools-*.whl")), folder / "setuptools")
    # uv installs a new project's development tools. The quick start runs no linter, so their wheels are empty.
    for name in ("mypy", "ruff"):
        with zipfile.ZipFile(folder / f"{name}/{name}-1-py3-none-any.whl", "w") as wheel:
            wheel.writestr(f"{name}-1.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
            wheel.writestr(f"{name}-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
            wheel.writestr(f"{name}-1.dist-info/RECORD", "")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", INDEX_PORT), functools.partial(Handler, directory=str(folder)))
    threading.Thread(target=server.serve_forever, daemon=True).start()


def prepare_python(user: User) -> None:
    serve_index(user.home / "index", user.requests)
    shutil.copytree(TREE / "sdk/python", user.home / "repository/sdk/python")
    # The released wheels get a lower version, so that pip also upgrades them to a build that is still numbered 0.5.0.
    user.run(f"""# Builds the released wheels, and commits the SDK to a repository.
        git config --global safe.directory "$TREE"; git -C "$TREE" archive {RELEASE}:sdk/python | tar -x
        sed -i 's/^version = .*/version = "0.5.0.dev0"/' pyproject.toml
        {sys.executable} -m build --wheel --no-isolation --outdir ~/released
        rm -rf build src/*.egg-info; sed -i 's/^name = .*/name = "posthorn"/' pyproject.toml
        {sys.executable} -m build --wheel --no-isolation --outdir ~/released
        cd ~/repository; git init; git add .; git -c user.name=test -c user.email=test@posthorn.invalid commit -m SDK""")


def commands_under(heading: str) -> str:
    """Returns the first block of commands in a section of docs/start/installing.md."""
    section = (TREE / "docs/start/installing.md").read_text("utf-8").split(f"# {heading}\n")[1]
    commands = section.split("```bash\n")[1].partition("\n```")[0]
    return commands.replace("/path/to/packages", "$HOME").replace("/path/to/posthorn", "$HOME/repository")


def test_pip(user: User) -> None:
    prepare_python(user)
    user.run(f"{sys.executable} -m venv ~/env; mv ~/env ~/empty-env")
    fresh = "rm -rf ~/env; cp -a ~/empty-env ~/env; . ~/env/bin/activate"
    user.run(f"# A planted fault.\n{fresh}; ! pip install posthorn-server", asks_for="posthorn-server")
    user.run(f"""# Installs only the SDK.
        {fresh}; pip install ~/posthorn_sdk-*.whl pytest; pytest --fixtures | grep posthorn_node""")
    user.run(f"""# Upgrades posthorn-sdk.
        {fresh}; pip install ~/released/posthorn_sdk-*.whl; pip install ~/posthorn_*.whl; pip check; {IMPORT}""")
    for wheels in ("posthorn-*.whl", "*.whl"):
        user.run(f"""# Follows the changelog's upgrade step from {wheels}
            {fresh}; pip install ~/released/{wheels}
            pip uninstall --yes posthorn posthorn-sdk; pip install ~/posthorn_*.whl; pip check; {IMPORT}; ! pip show posthorn""")
    for install in (commands_under("Python"), commands_under("From git").splitlines()[0] + " ~/posthorn_server-*.whl"):
        user.follow_quick_start(f"# The quick start after {install}\n{fresh}; {install}; posthorn new --lang python shop; cd shop")


def test_uv(user: User) -> None:
    prepare_python(user)
    fresh = "uv init --bare --name shop"
    user.run(f"# A planted fault.\n{fresh}; ! uv add posthorn-server", asks_for="posthorn-server")
    user.run(f"# Installs only the SDK.\n{fresh}; uv add ~/posthorn_sdk-*.whl; uv lock --upgrade; uv run {IMPORT}")
    user.run(f"""# Upgrades posthorn-sdk.
        {fresh}; uv add --raw ~/released/posthorn_sdk-*.whl; uv add --raw ~/posthorn_*.whl; uv run {IMPORT}""")
    user.run(f"""# Follows the changelog's upgrade step.
        {fresh}; uv add --raw ~/released/posthorn-*.whl; uv remove posthorn; uv add --raw ~/posthorn_*.whl; uv run {IMPORT}""")
    from_wheels = commands_under("uv")
    from_git = re.sub("uv add .*", commands_under("From git").splitlines()[1] + " ~/posthorn_server-*.whl", from_wheels)
    for source, setup in (("the wheels", from_wheels), ("git", from_git)):
        # With --no-sources, uv reads the project's dependencies as other tools do.
        user.follow_quick_start(f"# The quick start from {source}.\n{setup}; uv lock --no-sources", has_pytest=True)


def test_npm(user: User) -> None:
    user.requests = serve_registry(NPM_PORT)
    fresh = "echo {} >package.json"
    user.run(f"""# A planted fault: the SDK depends on its platform package.
        tar -xf ~/posthorn-[0-9]*.tgz; mkdir ~/old
        (cd package; npm pkg set "optionalDependencies.@posthorn/linux-$(node -p process.arch)=1.0.0")
        tar -czf ~/old/sdk.tgz package; cd ~/old; {fresh}; npm install ./sdk.tgz""", asks_for="@posthorn/linux")
    user.run("# Upgrades that project.\ncd ~/old; npm install ~/posthorn-*.tgz; npm ci; node_modules/.bin/posthorn --version")
    user.run(f"""# Installs only the SDK.
        {fresh}; npm install ~/posthorn-[0-9]*.tgz; npm ci; npm update; node -e 'import("posthorn")'""")
    user.run("# Installs globally.\nnpm install --global --prefix . ~/posthorn-*.tgz; bin/posthorn --version")
    user.run(f"""# The quick start, and the deployment of its project.
        {sys.executable} "$TREE/tests/install/follow.py" "$TREE/docs/start/quickstart-typescript.md" .
        mkdir -p opt/shop/vendor; cp shop/package*.json opt/shop; cd opt/shop; cp ~/posthorn-*.tgz vendor
        npm install --omit=dev ./vendor/posthorn-*.tgz""")


TESTS = {"npm": test_npm, "pip": test_pip, "uv": test_uv}


def main(packages: Path, tool: str) -> None:
    assert os.getpid() == 1, "run this with unshare --mount --net --pid --fork"
    assert "default" not in subprocess.check_output(["ip", "route"], text=True), "the planted faults must not reach a real registry"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "proc", "proc", "/proc"], check=True)
    with tempfile.TemporaryDirectory(prefix="posthorn-registry.") as home:
        for file in (*packages.glob("*.whl"), *packages.glob("*.tgz")):
            shutil.copy(file, home)
        TESTS[tool](User(Path(home)))


if __name__ == "__main__":
    if len(sys.argv) != 4 or sys.argv[2] not in TESTS:
        sys.exit(__doc__)
    os.environ["PATH"] = f"{sys.argv[3]}:{os.environ['PATH']}"
    main(Path(sys.argv[1]), sys.argv[2])
