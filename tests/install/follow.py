"""Follows a page of the manual word for word: writes each file that it shows, runs each command, and compares the output.

usage: follow.py PAGE DIR [HEADING]    in DIR, which is empty; with HEADING, only the section "## HEADING"

A code block counts by its first line:

    ```LANGUAGE FILE    the content of that file
    ```sh               commands. All run in one shell, which stops at the first that fails
    ```text             lines that the preceding commands print, in this order; they may print more, and with other spacing

Other blocks are skipped, so commands that cannot run in a test, such as `sudo apt install`, are marked ```bash.
"""
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time

BLOCK = re.compile(r"^```(\w+)(?: (\S+))?\n(.*?)^```$", re.MULTILINE | re.DOTALL)
END_OF_OUTPUT = "\x1e"
TIME_LIMIT = int(os.environ.get("FOLLOW_SECONDS", "600"))


def script_of(text: str) -> tuple[str, list[list[str]]]:
    """Returns the shell script, and the expected lines of each block of commands."""
    script = ["set -eu", """trap 'echo "failed: $BASH_COMMAND" >&2' ERR"""]
    expected: list[list[str]] = []
    for language, file, content in BLOCK.findall(text):
        if file:
            script.append(f"cat >'{file}' <<'END OF THE FILE'\n{content}END OF THE FILE")
        elif language == "sh":
            script.append(f"{content}printf '{END_OF_OUTPUT}'")
            expected.append([])
        elif language == "text" and expected:
            expected[-1] += content.splitlines()
    return "\n".join(script), expected


def run(script: str, folder: str) -> tuple[str, str | None]:
    """Returns the output, and the reason if the script failed. Ends the processes that it left in the background."""
    with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(["bash", "-c", script], cwd=folder, stdin=subprocess.DEVNULL, stdout=out, stderr=errors,
                              start_new_session=True) as shell:
            try:
                failure = f"exit code {shell.returncode}" if shell.wait(TIME_LIMIT) else None
            except subprocess.TimeoutExpired:
                failure = f"still running after {TIME_LIMIT} s"
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(shell.pid, signal.SIGKILL)
        out.seek(0)
        errors.seek(0)
        return out.read(), failure and f"{failure}\n{errors.read()}"


def first_missing(lines: list[str], output: str) -> str | None:
    for line in lines:
        found = re.search(r"(?<!\S)" + r"[ \t]+".join(map(re.escape, line.split())) + r"(?!\S)", output)
        if not found:
            return line
        output = output[found.end():]
    return None


def main() -> None:
    page, folder, *heading = sys.argv[1:]
    begun = time.monotonic()
    with open(page, encoding="utf-8") as file:
        text = file.read()
    if heading:
        text = text.partition(f"\n## {heading[0]}\n")[2].partition("\n## ")[0]
    script, expected = script_of(text)
    if not expected:
        sys.exit(f"{page} has no commands to follow")
    output, failure = run(script, folder)
    sys.stdout.write(output.replace(END_OF_OUTPUT, ""))
    if failure:
        sys.exit(f"{page} cannot be followed: {failure}")
    *outputs, _ = output.split(END_OF_OUTPUT)
    if len(outputs) != len(expected):
        sys.exit(f"{page} cannot be followed: only {len(outputs)} of {len(expected)} blocks of commands ran")
    for lines, printed in zip(expected, outputs):
        if missing := first_missing(lines, printed):
            sys.exit(f"{page} shows output that its commands do not print: {missing}")
    print(f"followed {page}: {len(expected)} blocks of commands, {time.monotonic() - begun:.0f} s")


if __name__ == "__main__":
    main()
