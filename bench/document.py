"""Writes what scripts have measured into a Markdown page, between markers that say who wrote it."""
import datetime
import os
import platform


def read_page(path):
    """Returns an empty page if the file does not exist."""
    return path.read_text(encoding="utf-8") if path.exists() else ""


def put_between(text, name, script, content):
    """Between the markers of this name, which are appended if the document lacks them."""
    begin, end = f"<!-- {name}: begin, written by {script} -->", f"<!-- {name}: end -->"
    if begin not in text or end not in text:
        text += f"\n{begin}\n{end}\n"
    head, rest = text.split(begin, 1)
    return head + begin + "\n" + content + "\n" + end + rest.split(end, 1)[1]


def machine():
    """Says where and when, as the begin of a sentence."""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    when = datetime.datetime.now().astimezone().strftime("%Y-%m-%d %H:%M %Z")
    return f"Measured on {when}, on {os.cpu_count()} processors with {memory:.0f} GiB, Linux {platform.release()}"
