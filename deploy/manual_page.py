#!/usr/bin/env python3
"""Makes a manual page of a page of docs/.

usage: manual_page.py LOWDOWN PAGE MARKDOWN OUTPUT [PROGRAM]     PAGE is posthornd.8, say

If the Markdown has a section with the name of the page, that section is the page; else all of it is. The --help of PROGRAM, and
of each of its commands, follows.
"""
import pathlib
import re
import subprocess
import sys

SUMMARIES = {
    "posthorn": "manage a Posthorn node or cluster, check a store, or benchmark a broker",
    "posthornd": "one node of the Posthorn message broker",
    "posthorn.toml": "settings of a Posthorn node",
}


def section_of(text: str, name: str) -> str:
    """The text below "## NAME", with its headings one level higher; or all below the first heading."""
    found = re.search(rf"^## {re.escape(name)}\n(.*?)(?=^## |\Z)", text, re.MULTILINE | re.DOTALL)
    if found:
        return re.sub(r"^#(#+) ", r"\1 ", found.group(1), flags=re.MULTILINE)
    return re.sub(r"^#(#+) ", r"\1 ", text.split("\n", 1)[1], flags=re.MULTILINE)


def usage_of(program: pathlib.Path, *words: str) -> str:
    """The help of a command and of all commands below it, as Markdown."""
    option = "--help-all" if program.name == "posthornd" else "--help"
    shown = subprocess.run([program, *words, option], capture_output=True, encoding="utf-8", check=True).stdout
    lists = "".join(re.findall(r"^(?:Common commands|More|Subcommands):\n((?:  .*\n)+)", shown, re.MULTILINE | re.IGNORECASE))
    below = [usage_of(program, *words, word) for names in re.findall(r"^  ([a-z][a-z,-]*) ", lists, re.MULTILINE)
             for word in names.split(",")]
    return f"\n## {' '.join((program.name, *words))}\n\n```\n{shown.strip()}\n```\n" + "".join(below)


def main() -> int:
    lowdown, page, markdown, output, *program = sys.argv[1:]
    name, _, section = page.rpartition(".")
    text = section_of(pathlib.Path(markdown).read_text(encoding="utf-8"), name)
    # A link to another page of the manual is its name.
    text = re.sub(r"\[([^]]*)\]\((?!https?:)[^)]*\)", r"\1", text)
    text = f"# NAME\n\n{name} - {SUMMARIES[name]}\n\n# DESCRIPTION\n{text}"
    if program:
        text += "\n# USAGE\n" + usage_of(pathlib.Path(program[0]).absolute())
    made = subprocess.run([lowdown, "-s", "-Tman", "--out-no-smarty", f"-mtitle={name}", f"-msection={section}", "-msource=Posthorn",
                           "-mvolume=Posthorn"], input=text, capture_output=True, text=True, check=True)
    pathlib.Path(output).write_text(made.stdout.replace("expand allbox", "expand"), encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
