"""Typical mistakes in a C++ service do not compile, and the compiler's message names the mistake and its line."""
import os
import pathlib
import subprocess

from harness import require
from manual import library_variables

SCHEMA = "@0xe1b7c2d94a6f3807; struct Take { count @0 :Int32; } struct Stock { count @0 :Int32; } struct Pay {} struct Receipt {}"

PROGRAM = """#include <posthorn/posthorn.hpp>
#include "shop.capnp.h"
using namespace std::chrono_literals;
inline constexpr posthorn::actor_handle<Stock(Take)> stock{"stock"};
inline constexpr posthorn::activity_handle<Receipt(Pay)> charge{"charge"};
inline constexpr posthorn::workflow_handle<Receipt(Take)> order{"order"};
posthorn::flow<Receipt> run_order(posthorn::workflow& w, Take::Reader wish) {
  int cents = 5;
  co_await w.ask<Take>(stock["lamp"], 1s, wish).undo<Take>(stock[1], wish);
  co_await w.step("mail", [](int n) { return n; }, cents).undo([](Take::Reader) {}, wish);
%s
  co_return co_await w.call(charge);
}
"""
FIRST_LINE = PROGRAM[:PROGRAM.index("%s")].count("\n") + 1

MISTAKES = {
    "co_await w.call(chrage);": "undeclared identifier 'chrage'",
    'co_await w.ask<Pay>(stock["lamp"], 1s);': "the receiver does not accept this message",
    'w.send<Stock>(order["1"]);': "the receiver does not accept this message",
    "co_await w.call(charge, wish);": "the message has the wrong type",
    'Stock::Reader left = *co_await w.child(order["2"], wish);': "from 'typename Receipt::Reader' to 'Stock::Reader'",
    'co_await w.step("mail", [&] { return cents; });': "the function of a step must not capture anything",
    'co_await w.step("mail", [](const int* n) { return *n; }, &cents);': "an argument of a step must own its data",
    'co_await w.step("mail", [](auto&) {}, std::vector<std::string_view>{});': "an argument of a step must own its data",
    'co_await w.step("mail", [](int, int) {}, cents);': "the function of a step does not take these arguments",
    'co_await w.step("mail", [] { return std::vector<int>{}; });': "the function of a step returns nothing, a number or a std::string",
    'co_await w.step("add", [] { return 1L; }).undo([](std::optional<int>) {});': "a std::optional of exactly the type",
    'posthorn::service_client::connect()->run(order["1"]).signal<Pay>();': "the receiver does not accept this message",
    "posthorn::activity(charge, [](posthorn::activity_call&, Take::Reader, Receipt::Builder) {});": "does not match its handle",
    "posthorn::workflow_kind(order, [](posthorn::workflow&, Pay::Reader) -> posthorn::flow<> { co_return; });": "does not match its handle",
}


def compile_with(t, lines):
    folder = pathlib.Path(t.directory)
    (folder / "shop.capnp").write_text(SCHEMA, encoding="utf-8")
    (folder / "shop.cpp").write_text(PROGRAM % "\n".join(lines), encoding="utf-8")
    return subprocess.run("capnp compile -oc++ shop.capnp && clang++ -std=c++20 -Wall -Wextra -Werror -Wno-unused-variable -ferror-limit=0 "
                          "-fsyntax-only shop.cpp $(pkg-config --cflags posthorn)", shell=True, cwd=folder, env=os.environ | library_variables(t),
                          capture_output=True, text=True, check=False)


def test_the_program_compiles_without_them(t):
    done = compile_with(t, [])
    require(done.returncode == 0, done.stderr)


def test_each_is_named_with_its_line(t):
    # Each error has its notes, which say where the template was used.
    groups = []
    for line in compile_with(t, MISTAKES).stderr.splitlines(keepends=True):
        if " error: " in line or not groups:
            groups.append("")
        groups[-1] += line
    for number, (code, message) in enumerate(MISTAKES.items(), FIRST_LINE):
        require(any(message in each and f"shop.cpp:{number}:" in each for each in groups), f"no message names `{code}`:\n{''.join(groups)}")
