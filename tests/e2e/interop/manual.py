"""Runs the commands and the code of the README and of the getting-started pages, taken from the pages by tests/install/follow.py.

The pages use the default ports, so each runs in a network namespace of its own.
"""
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from client_languages import GO_PATH, JARS, SMALL_JVM, needed
from harness import require, skip
from machines import PATH, apart
from subjects import ROOT


def library_variables(t):
    """The variables with which a compiler finds the installed library, wherever its tree was moved to."""
    needed("c++", "clang++", "capnp", "pkg-config")
    prefix = pathlib.Path(t.suite.prefix)
    description = next(prefix.rglob("posthorn.pc"), None)
    if not description:
        raise skip("the library is not installed in --prefix")
    moved = re.sub(r"(?m)^prefix=.*", f"prefix={prefix}", description.read_text(encoding="utf-8"))
    pathlib.Path(t.directory, "posthorn.pc").write_text(moved, encoding="utf-8")
    return {"PKG_CONFIG_PATH": t.directory, "LD_LIBRARY_PATH": str(next(prefix.rglob("libposthorn.so")).parent)}


def failure_of(t, page, *heading, with_node=False, prepare=None, **variables):
    """Follows the page. Returns what went wrong, or an empty string. `prepare` runs first, in the page's network."""
    folder = tempfile.mkdtemp(dir=t.directory)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("POSTHORN_", "RABBITMQ_"))}
    # Debian's python3 has pika, so it comes before any other.
    environment |= {"HOME": t.directory, "PATH": f"{t.suite.prefix}/bin:/usr/bin:{os.environ['PATH']}", **variables}

    def work():
        # librdkafka resolves IPv4 addresses only if the machine has one other than 127.0.0.1 (AI_ADDRCONFIG).
        subprocess.run(["ip", "address", "add", "127.0.0.2/8", "dev", "lo"], env={"PATH": PATH}, check=True)
        if prepare:
            prepare()
        if with_node:
            node = t.node(start=False)
            node.port = 5672
            node.start()
        done = subprocess.run([sys.executable, ROOT / "tests/install/follow.py", ROOT / page, folder, *heading], env=environment,
                              capture_output=True, text=True, check=False)
        logs = "".join(f"--- {log.name}\n{log.read_text(errors='replace')[-3000:]}" for log in pathlib.Path(folder).glob("*.log"))
        return done.stdout + done.stderr + logs if done.returncode else ""

    return apart(t, work)


def follow(t, page, *heading, **arguments):
    failure = failure_of(t, page, *heading, **arguments)
    require(not failure, failure)


def test_the_readme(t):
    needed("amqp-get")
    follow(t, "README.md", **library_variables(t))


def test_the_quick_start_for_cpp_developers(t):
    follow(t, "docs/start/quickstart-cpp.md", **library_variables(t))


def test_the_shop_of_the_guides(t):
    """Each page uses the files of those before it. The tests of the SDKs run the other languages."""
    guides = pathlib.Path(t.directory, "guides.md")
    pages = [(ROOT / f"docs/services/{name}.md").read_text(encoding="utf-8") for name in ("actors", "workflows", "testing")]
    guides.write_text("".join(pages), encoding="utf-8")
    follow(t, guides, **library_variables(t))


def test_gcc_12_is_refused_for_workflows_and_a_new_service_gets_clang(t):
    needed("g++-12")
    environment = {**os.environ, **library_variables(t)}
    require("CXX=clang++ meson setup" in t.posthorn("new", f"{t.directory}/shop").stdout, "`posthorn new` does not choose clang++")

    def compile_with(code):
        return subprocess.run("g++-12 -std=c++20 -Wall -Werror -fsyntax-only -xc++ - $(pkg-config --cflags posthorn)", shell=True, env=environment,
                              input=f"#include <posthorn/posthorn.hpp>\n{code}", capture_output=True, text=True, check=False)

    done = compile_with('posthorn::service make_service() { return posthorn::service("shop"); }')
    require(done.returncode == 0 and not done.stderr, done.stderr)
    done = compile_with("posthorn::flow<> idle(posthorn::workflow&) { co_return; }")
    require(done.returncode != 0 and "g++ 12 miscompiles workflows" in done.stderr, done.stderr)


def test_the_quick_start_for_operators(t):
    follow(t, "docs/start/quickstart-operator.md")


def test_the_quick_start_for_dashboard_users(t):
    follow(t, "docs/start/quickstart-dashboard.md")


def test_the_configuration_of_the_production_checklist(t):
    follow(t, "docs/operating/production.md")


def test_the_python_sample(t):
    follow(t, "docs/broker/clients.md", "Python", with_node=True)


def test_the_javascript_sample(t):
    needed("node")
    if not t.suite.options.node_modules:
        raise skip("no --node-modules given")
    for heading in ("JavaScript", "AMQP 1.0"):
        follow(t, "docs/broker/clients.md", heading, with_node=True, NODE_PATH=os.path.abspath(t.suite.options.node_modules))


def test_the_go_sample(t):
    needed("go", f"{GO_PATH}/src/github.com/rabbitmq/amqp091-go")
    follow(t, "docs/broker/clients.md", "Go", with_node=True, GO111MODULE="off", GOPATH=GO_PATH)


def test_the_java_sample(t):
    needed("javac", *JARS)
    follow(t, "docs/broker/clients.md", "Java", with_node=True, CLASSPATH=":".join(JARS), JDK_JAVA_OPTIONS=" ".join(SMALL_JVM))


def test_a_wrong_page_fails(t):
    page = pathlib.Path(t.directory, "page.md")
    right = "```ini note\none 1\ntwo 2\n```\n```sh\nposthornd --version\ncat note\n```\n```text\none  1\ntwo 2\n```\n"
    page.write_text(right, encoding="utf-8")
    follow(t, page)
    require("has no commands" in failure_of(t, page, "Renamed"), "a missing section is not noticed")
    for old, new, reason in (("--version", "--no-such-option", "failed: posthornd --no-such-option"),
                             ("note\none 1", "note\none 10", "do not print: one  1"),
                             ("cat note", "tac note", "do not print: two 2"),
                             ("cat note", "cat note\n```\n```sh\ntrue", "do not print: one  1"),
                             ("cat note", "cat note; exit", "only 0 of 1 blocks"),
                             ("```sh", "```bash", "has no commands")):
        page.write_text(right.replace(old, new), encoding="utf-8")
        failure = failure_of(t, page)
        require(reason in failure, f"with {new!r} for {old!r}, expected {reason!r}, got {failure!r}")
