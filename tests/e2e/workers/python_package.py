"""The wheel of sdk/python, and the quick start that installs it."""
import email
import importlib.metadata
import os
import pathlib
import re
import shutil
import zipfile

from client_languages import needed
from harness import equal, require, run_program
from manual import follow
from python_sdk import SDK
from subjects import ROOT

PAGE = ROOT / "docs/start/quickstart-python.md"
DEBIAN_LIBRARIES = pathlib.Path("/usr/lib/python3/dist-packages")
# These are the modules of each distribution that the page or a build from git installs.
# Those of pytest include its dependencies in Debian 12 and 13.
MODULES = {"websockets": ("websockets",), "wheel": ("wheel",),
           "pytest": ("pytest", "_pytest", "py.py", "attr", "iniconfig", "packaging", "pluggy", "pygments")}


def build_wheel(t):
    """Runs the manual's command on a copy, because setuptools writes beside the sources."""
    needed(*(str(DEBIAN_LIBRARIES / name) for name in ("build", "setuptools", "wheel")))
    checkout = pathlib.Path(t.directory, "checkout")
    shutil.copytree(SDK, checkout / "sdk/python", ignore=shutil.ignore_patterns(".*", "build", "*.egg-info"))
    command = re.search(r"(?m)^python3 -m build .*", (ROOT / "docs/start/installing.md").read_text(encoding="utf-8"))[0]
    run_program("sh", "-c", command, cwd=checkout, env={"HOME": t.directory, "PATH": "/usr/bin:/bin"})
    return next(pathlib.Path(t.directory).glob("*.whl"))


def repack(name, folder):
    """Makes a wheel of a library that Debian has installed."""
    found = next(iter(importlib.metadata.distributions(name=name, path=[str(DEBIAN_LIBRARIES)])))
    records = {"METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {found.version}\n", "RECORD": "",
               "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n", "entry_points.txt": found.read_text("entry_points.txt") or ""}
    with zipfile.ZipFile(folder / f"{name}-{found.version}-py3-none-any.whl", "w", strict_timestamps=False) as wheel:
        for module in MODULES[name]:
            for file in DEBIAN_LIBRARIES.glob(module if module.endswith(".py") else f"{module}/**/*.py"):
                wheel.write(file, file.relative_to(DEBIAN_LIBRARIES))
        for file, text in records.items():
            wheel.writestr(f"{name}-{found.version}.dist-info/{file}", text)


def test_the_wheel_is_complete_and_has_our_version(t):
    version = re.search(r"\bversion: '([\d.]+)'", (ROOT / "meson.build").read_text(encoding="utf-8"))[1]
    path = build_wheel(t)
    equal(path.name, f"posthorn_sdk-{version}-py3-none-any.whl")
    with zipfile.ZipFile(path) as wheel:
        files = {name for name in wheel.namelist() if ".dist-info/" not in name}
        records = {os.path.basename(name): wheel.read(name).decode() for name in wheel.namelist() if name not in files}
    equal(files, {"posthorn/py.typed", *(str(file.relative_to(SDK / "src")) for file in SDK.glob("src/**/*.py"))})
    equal(records["LICENSE"], (ROOT / "LICENSE").read_text(encoding="utf-8"))
    metadata = email.message_from_string(records["METADATA"])
    [required] = metadata.get_all("Requires-Dist")
    require(required.startswith("websockets"), required)
    equal(metadata.get_all("Provides-Extra"), None)
    require(metadata.get_payload().startswith("# posthorn"), "the README is missing")
    require("scripts]" not in records["entry_points.txt"], "a script could hide the native program")


def test_the_quick_start(t):
    needed("curl", *(str(DEBIAN_LIBRARIES / name) for name in MODULES))
    shown = re.sub(r"(?s)<!--.*?-->", "", PAGE.read_text(encoding="utf-8")).partition("/bin/activate")[2]
    commands = "".join(re.findall(r"(?s)```sh\n(.*?)```", shown)).splitlines()
    require(any(each.startswith("curl") for each in commands[:5]), "curl is not among the first five commands")
    wheels = pathlib.Path(t.directory, "wheels")
    wheels.mkdir()
    for name in MODULES:
        repack(name, wheels)
    # The page's network has only loopback, so the build cannot download anything.
    follow(t, PAGE, prepare=lambda: build_wheel(t), FOLLOW_SECONDS="240", PYTHONPATH="", PYTHONDONTWRITEBYTECODE="",
           PIP_CONFIG_FILE=os.devnull, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels), PIP_COMPILE="0")
