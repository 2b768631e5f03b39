"""Hooks for MkDocs, which make a site of pages that are written for a Git host. See README.md."""
import logging
import os
import re
import textwrap
from pathlib import Path
from urllib.parse import unquote, urlsplit

from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
CONTENTS = "docs/README.md"
# The site has the layout of the source tree, so relative links stay valid.
SOURCES = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "dashboard/icon.svg", "docs/**/*.md",
           "docs/**/*.png", "docs/**/*.svg", "examples/README.md", "examples/*/README.md")
LANGUAGES = ["C++", "TypeScript", "Python"]

CODE_OR_LINK = re.compile(r"^ *```.*?^ *```$|`[^`]+`|\[(?P<text>(?:[^][]|\[[^]]*\])*)\]\((?P<target>[^()\s]+)\)", re.M | re.S)
TABS = re.compile(r"^<!-- tabs -->$(.*?)^<!-- end of tabs -->$", re.M | re.S)
TAB_LABEL = re.compile(r"^\*\*(\S+)\*\*$", re.M)

# Each warning fails the build.
log = logging.getLogger("mkdocs.hooks")


def resolve(page, path):
    """Returns the target of a link, relative to the root. A folder stands for its README, if it has one."""
    target = os.path.normpath(Path(page).parent / path)
    return f"{target}/README.md" if (ROOT / target / "README.md").exists() else target


def navigation():
    """Makes a section of each heading in the table of contents. A page appears where it is first linked."""
    sections, listed = [{"Overview": "README.md"}, {"Contents": CONTENTS}], {CONTENTS}
    for section in (ROOT / CONTENTS).read_text("utf-8").split("\n## ")[1:]:
        entries = []
        for link in filter(lambda found: found["target"], CODE_OR_LINK.finditer(section)):
            target = resolve(CONTENTS, urlsplit(link["target"]).path)
            if (ROOT / target).is_dir():
                pages = matching(f"{target}/*.md")
                entries.append({link["text"]: pages})
                listed.update(pages)
            elif target not in listed:
                entries.append(target)
            listed.add(target)
        sections.append({section.partition("\n")[0]: entries})
    for page in sorted(set(matching("docs/**/*.md")) - listed):
        log.warning("%s is not listed in %s", page, CONTENTS)
    return sections


def matching(pattern):
    """The files of this folder make the site, and are not a part of it."""
    return sorted(str(path.relative_to(ROOT)) for path in ROOT.glob(pattern) if not path.is_relative_to(ROOT / "docs/site"))


def github_anchor(heading, separator):
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def site_link(link, page, files):
    """A link to a source file becomes its text and its path, because the site does not contain the sources."""
    url = urlsplit(link["target"] or "")
    if url.scheme or not url.path:
        return link[0]
    target = resolve(page, url.path)
    if files.get_file_from_path(target):
        return f"[{link['text']}]({url._replace(path=os.path.relpath(target, Path(page).parent)).geturl()})"
    if not (ROOT / target).exists():
        log.warning("%s links to %s, which does not exist", page, target)
    return f"`{target}`" if target.endswith(link["text"].strip("`")) else f"{link['text']} (`{target}`)"


def site_tabs(group, page):
    before, *parts = TAB_LABEL.split(group)
    labels, bodies = parts[::2], parts[1::2]
    if labels != LANGUAGES:
        log.warning("%s has the tabs %s instead of %s", page, labels, LANGUAGES)
    return before + "".join(f'\n=== "{label}"{textwrap.indent(body, "    ")}' for label, body in zip(labels, bodies))


def on_config(config):
    config["nav"] = navigation()
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_files(files, config):
    for pattern in SOURCES:
        for path in matching(pattern):
            files.append(File(path, str(ROOT), config["site_dir"], config["use_directory_urls"]))


def on_page_markdown(markdown, page, files, **_):
    path = page.file.src_uri
    markdown = CODE_OR_LINK.sub(lambda link: site_link(link, path, files), markdown)
    # A Git host hides the file name of a block, so a comment may repeat it.
    markdown = re.sub(r"(?m)^(```\w+) (\S+)(?:\n(?://|#) \2)?$", r'\1 title="\2"', markdown)
    markdown = TABS.sub(lambda group: site_tabs(group[1], path), markdown)
    if re.search(r"(?m)^<!-- (end of )?tabs -->", markdown):
        log.warning("%s has tabs without a beginning or an end", path)
    # Comments contain commands for the tests, which the search must not find.
    return re.sub(r"(?ms)^ *<!--.*?-->$", "", markdown)


def on_page_content(html, **_):
    """Unlike a Git host, Python-Markdown keeps the backslash of an escaped bar in the code of a table."""
    return re.sub(r"<td.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)


def on_post_build(config):
    """Checks the anchors, which MkDocs 1.4 does not, and that no page loads from another host."""
    site = Path(config["site_dir"]).resolve()
    pages = {path: path.read_text("utf-8") for path in site.rglob("*.html")}
    for path, html in pages.items():
        for url in re.findall(r'<(?!a )\w+ [^>]*\b(?:src|href)="((?:https?:)?//[^"]*)"', html):
            log.warning("%s loads %s from another host", path.relative_to(site), url)
        for target, anchor in set(re.findall(r'<a [^>]*href="([^":#]*)#([^"]+)"', html)):
            if f'id="{unquote(anchor)}"' not in pages.get((path.parent / (target or path.name)).resolve(), ""):
                log.warning("%s links to %s#%s, but there is no such heading", path.relative_to(site), target, anchor)
