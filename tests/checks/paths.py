#!/usr/bin/env python3
"""Checks that every file that a page or a comment names is there.

  - In all Markdown pages: each link, with the heading behind its #, and each path of the tree in `code`.
  - In the comments of sources: each path of a source file or a page, written from the root of the tree.

A path with a <name> or a * in it stands for many; the folder before that has to exist.

usage: paths.py [--self-test] [ROOT]
"""
import os
import re
import subprocess
import sys
import tempfile

LINK = re.compile(r"\[(?:[^][]|\[[^]]*\])*\]\(([^()\s]+)\)")
CODE = re.compile(r"`([^`]+)`")
FENCE = re.compile(r"^(\s*)(```|~~~)")
HEADING = re.compile(r"^#+ +(.*?) *#*$")
NAMED = r"(?<![\w/.:$%~<>=@-])(?:{})/[\w./*<>-]*"
SOURCES = {".hpp": "//", ".cpp": "//", ".capnp": "#", ".py": "#", ".sh": "#", ".build": "#", ".ts": "//", ".mjs": "//"}
# These come with a build: targets, the sources that bootstrap.sh fetches, and the modules of the npm package.
BUILT = re.compile(r"ninja -C \S+ \S+|subprojects/packagecache/\S*|sdk/typescript/(?:dist|node_modules)\S*|posthorn/(?:browser|opentelemetry|register|testing)(?![\w.])")
# Files that come and go with a build stand in the tree as what they are made of.
MADE = {".capnp.h": ".capnp", ".capnp.c++": ".capnp"}


def files_of(root):
    """Lists what git knows or could know, or (in an unpacked archive) what lies there."""
    listed = subprocess.run(["git", "-C", root, "ls-files", "--cached", "--others", "--exclude-standard"],
                            capture_output=True, text=True, check=False)
    if listed.returncode == 0:
        names = listed.stdout.splitlines()
    else:
        names = [os.path.relpath(os.path.join(folder, name), root)
                 for folder, _, found in os.walk(root) for name in found]
        names = [name for name in names if not name.startswith(("build", "subprojects" + os.sep)) and "node_modules/" not in name]
    return sorted(name for name in names if os.path.isfile(os.path.join(root, name)))


def anchor(heading):
    """The name that GitHub gives to a heading."""
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading).lower()
    return re.sub(r"[^\w\- ]", "", text).replace(" ", "-")


def anchors(path):
    with open(path, encoding="utf-8") as page:
        return {anchor(found.group(1)) for found in map(HEADING.match, page) if found}


def exists(root, name, folder=""):
    many = re.search(r"[*<]", name)
    name = os.path.dirname(name[:many.start()]) if many else name.rstrip(".")
    for made, source in MADE.items():
        name = name.replace(made, source)
    return any(os.path.exists(os.path.join(root, start, name)) for start in {"", folder})


def faults_of_page(root, page, text, named):
    folder, fenced = os.path.dirname(page), False
    for number, line in enumerate(text.splitlines(), 1):
        if FENCE.match(line):
            fenced = not fenced
            continue
        if not fenced:
            for target in LINK.findall(line):
                path, _, heading = target.partition("#")
                if re.match(r"[a-z]+:", target):
                    continue
                there = os.path.normpath(os.path.join(root, folder, path)) if path else os.path.join(root, page)
                if not os.path.exists(there):
                    yield f"{page}:{number}: the link leads nowhere: {target}"
                elif heading and heading not in anchors(there):
                    yield f"{page}:{number}: there is no such heading: {target}"
        for code in [line] if fenced else CODE.findall(line):
            for name in named.findall(BUILT.sub("", code)):
                if not exists(root, name, folder):
                    yield f"{page}:{number}: there is no {name}"


def faults_of_source(root, path, text, named, mark):
    comment = re.compile(rf"(?:^|\s){mark}\s(.*)")
    for number, line in enumerate(text.splitlines(), 1):
        found = comment.search(line)
        for name in named.findall(found.group(1)) if found else ():
            name = name.rstrip(".")
            if os.path.splitext(name)[1] in (*SOURCES, ".md") and not exists(root, name):
                yield f"{path}:{number}: there is no {name}"


def check(root):
    files, faults, pages = files_of(root), [], 0
    tops = sorted({name.split("/")[0] for name in files if "/" in name and not name.startswith(".")})
    named = re.compile(NAMED.format("|".join(map(re.escape, tops)) or "none"))
    for path in files:
        suffix = os.path.splitext(path)[1]
        if suffix != ".md" and suffix not in SOURCES:
            continue
        with open(os.path.join(root, path), encoding="utf-8") as file:
            text = file.read()
        if suffix == ".md":
            pages += 1
            faults += faults_of_page(root, path, text, named)
        else:
            faults += faults_of_source(root, path, text, named, SOURCES[suffix])
    return pages, faults


def self_test():
    """The check must find each of these, and nothing in the first ones."""
    cases = [
        ("README.md", "[a](docs/a.md) [b](docs/a.md#a-heading-of-it) [c](#here) [d](https://example.org/x)\n# Here", 0),
        ("docs/b.md", "[`code`](a.md), `mailbox/a.hpp`, `mailbox/*.hpp`, `tests/<floor>/x` and `/mailbox/none`", 0),
        ("mailbox/b.cpp", '// See mailbox/a.hpp, and mailbox/<name>.hpp.\nauto text = "mailbox/none.hpp";', 0),
        ("README.md", "[a](docs/none.md)", 1),
        ("README.md", "[a](docs/a.md#no-heading)", 1),
        ("docs/b.md", "[a](docs/a.md)", 1),
        ("docs/b.md", "it stands in `mailbox/none.hpp`", 1),
        ("docs/b.md", "```sh\ntests/none.py --all\n```", 1),
        ("mailbox/b.cpp", "int x;  // mailbox/none.hpp says why", 1),
        ("tests/b.ts", "// docs/none.md", 1),
        ("tests/b.py", "# docs/none.md", 1),
    ]
    wrong = 0
    for path, text, expected in cases:
        with tempfile.TemporaryDirectory() as root:
            there = {"docs/a.md": "# A heading, of it\n", "mailbox/a.hpp": "\n", "tests/mailbox/a.py": "\n", path: text}
            for name, content in there.items():
                os.makedirs(os.path.dirname(os.path.join(root, name)), exist_ok=True)
                with open(os.path.join(root, name), "w", encoding="utf-8") as file:
                    file.write(content)
            faults = check(root)[1]
        if len(faults) != expected:
            wrong += 1
            print(f"{path}: {text!r}: expected {expected} faults, found {faults}")
    print(f"{len(cases) - wrong} of {len(cases)} cases are judged rightly")
    return 1 if wrong else 0


def main():
    arguments = sys.argv[1:]
    if "--self-test" in arguments:
        return self_test()
    root = arguments[0] if arguments else os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
    pages, faults = check(os.path.abspath(root))
    print("\n".join(faults) or f"all files that {pages} pages and the comments name are there")
    return 1 if faults or pages == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
