"""Follows the manual word for word with the built packages. Each page must end within a minute.

usage: portable_manual.py ROOT PACKAGES archive|npm|wheels     as root, in namespaces of its own

ROOT has curl and Python with venv, and for npm also Node.js. The SDKs' dependencies are copies of those on this machine.
"""
import pathlib
import sys

from portable_root import USER, enter, home_with

TREE = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(TREE / "tests/e2e")]
# This import adds the folders of the next two modules to the path.
import subjects  # pylint: disable=unused-import
from local_registry import serve_registry
from python_package import MODULES, repack

REGISTRY_PORT = 4873
VARIABLES = ("PATH=/usr/local/bin:/usr/bin", "LC_ALL=C.UTF-8", "FOLLOW_SECONDS=60", "PIP_NO_INDEX=1", "PIP_DISABLE_PIP_VERSION_CHECK=1",
             f"npm_config_registry=http://127.0.0.1:{REGISTRY_PORT}", "npm_config_audit=false", "npm_config_update_notifier=false")


def shell(root, home, script, check=True):
    return root.run("env", "-C", home, f"HOME={home}", f"PIP_FIND_LINKS={home}", *VARIABLES, "bash", "-ec", script, user=USER, check=check)


def require_advice(done):
    assert done.returncode == 1 and "in a container or on another host" in done.stderr, done


def test_the_archive(root, home):
    print(shell(root, home, "python3 follow.py installing.md . 'The archive'").splitlines()[-1])


def test_the_npm_packages(root, home):
    serve_registry(REGISTRY_PORT)
    print(shell(root, home, "python3 follow.py quickstart-typescript.md .").splitlines()[-1])
    shell(root, home, "cd shop; npm run types; npm run lint")
    # npm skips a platform package for another system, which simulates an installation on macOS.
    shell(root, home, """tar -xf posthorn-linux-*.tgz package/package.json; sed -i 's/"linux"/"darwin"/' package/package.json
        tar -czf foreign.tgz package; mkdir alone; cd alone; echo {} >package.json
        npm install --save-optional ../foreign.tgz; npm install ../posthorn-[0-9]*.tgz; npm ci""")
    require_advice(shell(root, home, "alone/node_modules/.bin/posthorn dev shop/app.ts", check=False))


def test_the_wheels(root, home):
    for name in MODULES:
        repack(name, pathlib.Path(root.inner(home)))
    print(shell(root, home, "python3 follow.py quickstart-python.md .").splitlines()[-1])
    shell(root, home, "shop-env/bin/pip uninstall --yes posthorn-server")
    require_advice(shell(root, home, "shop-env/bin/python -m posthorn dev shop/app.py", check=False))
    shell(root, home, "shop-env/bin/pip install ./posthorn_server-*.whl; shop-env/bin/posthornd --version")


KINDS = {"archive": (test_the_archive, "installing.md", "*.tar.gz"),
         "npm": (test_the_npm_packages, "quickstart-typescript.md", "*.tgz"),
         "wheels": (test_the_wheels, "quickstart-python.md", "*.whl")}


def main(path, packages, kind):
    root = enter(path)
    test, page, pattern = KINDS[kind]
    with home_with(root, [TREE / "tests/install/follow.py", TREE / "docs/start" / page, *pathlib.Path(packages).glob(pattern)]) as home:
        test(root, home)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], sys.argv[3]) if len(sys.argv) == 4 and sys.argv[3] in KINDS else __doc__)
