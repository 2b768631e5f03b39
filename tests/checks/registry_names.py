#!/usr/bin/env python3
"""Finds commands and dependencies that make npm, pip or uv ask a registry for a name of ours. The project holds none of them.

usage: registry_names.py [--self-test]

tests/install/registry_requests.py runs the real tools on the built packages.
"""
import fnmatch
import re
import sys

from history import Repository, report

NAME = r"(?:@posthorn/[\w-]+|posthorn(?:[-_.](?:sdk|server))?)"
# This does not match the name of a file, or a name with a URL.
REQUIREMENT = rf"{NAME}(?:\[[\w, ]*\])?(?![\w/*\[-]|\.\w| *@ *(?:file:|git\+|https?:|[./]))"
# The comma and the quotes are those of a command that is written as a list.
GAP = r"""["']?,?(?:[ \t]|\\\n)+["']?"""
WORDS = rf"""(?:{GAP}[^\s`;&|#"',\\]+)*?{GAP}"""
INSTALL = rf"\b(?:pip[3x]?|uv|poetry|pdm|p?npm|yarn|bun)(?:{GAP}(?:tool|-[\w=-]+))*{GAP}(?:install|i|add|download|wheel)"
RUN = rf"\b(?:npx|bunx|uvx|npm{GAP}(?:exec|x)|(?:pnpm|yarn){GAP}dlx|(?:pipx|uv{GAP}tool){GAP}run)"
RULES = (
    ("*", rf"{INSTALL}(?!{WORDS}--no-index){WORDS}{REQUIREMENT}"),
    ("*", rf"{RUN}(?:{GAP}-[\w-]+)*(?:{GAP}|=){REQUIREMENT}"),
    ("*", rf"--with(?:{GAP}|=){REQUIREMENT}"),
    ("*", rf'[dD]ependencies"\s*:\s*\{{[^}}]*"{NAME}"\s*:\s*"(?!file:|\.)'),
    ("*", rf"Requires-Dist\W+f?\W?{REQUIREMENT}"),
    ("*pyproject.toml*", rf"""(?:[\[,]|^)\s*["']{REQUIREMENT}"""),
    ("*requirements*.txt*", rf"^{REQUIREMENT}"),
    ("deploy/portable/*", r'"(?:(?:optional|peer)?dependencies|Requires-Dist)"'),
)
# Most files contain none of these words, which saves the slower search.
TOPIC = re.compile(r"pip[3x]?\b|uvx?\b|np[mx]|bunx?\b|yarn|poetry|pdm|ependencies|Requires-Dist|pyproject|requirements")
# These contain planted faults.
EXEMPT = ("tests/checks/registry_names.py", "tests/install/portable_files.py", "tests/install/registry_requests.py")


def lines_with_requests(path: str, text: str) -> list[int]:
    if not TOPIC.search(f"{path} {text}"):
        return []
    return sorted({text.count("\n", 0, found.end()) + 1 for files, pattern in RULES if fnmatch.fnmatch(path, files)
                   for found in re.finditer(pattern, text, re.MULTILINE | re.IGNORECASE)})


def self_test() -> int:
    wrong = {
        "a.md": ["Run pip install posthorn.", "pip install --find-links . 'posthorn[extra]'", "uv add pytest \\\n  posthorn_sdk==1",
                 "npm i -D @posthorn/linux-x64", "npm install posthorn@1", "`npx posthorn dev`", "npx --no posthorn",
                 "npm exec -- posthorn", "uvx --from posthorn-server posthornd", "uv run --with posthorn-sdk app.py",
                 "pip install posthorn && pip install --no-index a"],
        "a.py": ['run("pip", "install", "posthorn-sdk")', '"Requires-Dist": f"posthorn-sdk=={version}"'],
        "package.json.in": ['"peerDependencies": {\n"ws": "8",\n"posthorn": "*"}'],
        "pyproject.toml": ['server = ["posthorn-server==1"]', 'dependencies = [\n  "a",\n  "posthorn",\n]'],
        "requirements.txt.in": ["a\nposthorn>=1"],
        "deploy/portable/a.py": ['manifest["optionalDependencies"] = {name: version}'],
    }
    right = {
        "a.md": ["pip install posthorn_*.whl", "npm install ~/posthorn-1.tgz && posthorn dev", "pip uninstall posthorn",
                 "pip install --no-index --find-links . posthorn", "uv add 'posthorn-sdk[extra] @ git+file:///a'",
                 "uvx --from ./posthorn_server-1.whl posthorn"],
        "package.json": ['"dependencies": {"posthorn": "file:a.tgz"}, "bin": {"posthorn": "main.js"}'],
        "pyproject.toml": ['name = "posthorn-sdk"'],
    }
    return report([(text, len(lines_with_requests(path, text)), count)
                   for count, cases in enumerate((right, wrong)) for path, texts in cases.items() for text in texts])


def check() -> str:
    repository = Repository()
    paths = [path for path in repository.files() if path not in EXEMPT and not path.startswith(("tests/fuzz/corpus/", "tests/stores/"))]
    if not paths:
        return "there are no files to check"
    return "\n".join(f"{path}:{number}: this asks a registry for a name that we do not hold: name a file instead"
                     for path, text in repository.read(None, paths).items() for number in lines_with_requests(path, text))


if __name__ == "__main__":
    sys.exit(self_test() if sys.argv[1:] == ["--self-test"] else check() or 0)
