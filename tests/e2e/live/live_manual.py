"""Runs the examples of docs/services/live.md in each language.

The page uses the default ports, so each test has its own network namespace.
"""
import json
import os
import pathlib
import re
import runpy
import sys
from typing import Any

import python_sdk
import typescript_sdk
from client_languages import needed
from harness import equal, poll, require, run_program
from machines import apart
from manual import library_variables
from service_api import request
from subjects import ROOT

BLOCK = runpy.run_path(str(ROOT / "tests/install/follow.py"))["BLOCK"]
PAGE = ROOT / "docs/services/live.md"

# Each program serves the page's kinds if it has an argument. Otherwise it uses them with anna's token, and prints these lines.
PRINTED = ["anna: Hello", "You asked: |Why |not? |", "forbidden"]

CPP = r"""
#include <iostream>
#include "token.hpp"

int main(int argc, char** argv) {
  if (argc > 1) return posthorn::run(argc, argv, posthorn::service("chat").with(room_kind()).with(answer_kind()));
  auto server = *posthorn::service_client::connect();
  const auto client = *posthorn::service_client::connect({.token = [&] { return token_for(server, "anna")->token; }});
  auto lines = client.watch<Latest>(room["lobby"]);
  if (!client.call<Say>(room["lobby"], [](auto say) { say.setText("Hello"); })) return 1;
  auto line = lines.next();
  while (!line->value) line = lines.next();
  std::cout << line->value->getLine().cStr() << '\n';
  if (!client.start<Question>("answer/anna:2", [](auto question) { question.setPrompt("Why not?"); })) return 1;
  auto events = client.read("answer/anna:2", text);
  for (auto event = events.next(); event->type != posthorn::output_event_type::end; event = events.next()) std::cout << *event->value << '|';
  const auto other = client.start<Question>("answer/annabel:1");
  std::cout << '\n' << (!other && other.error().detail == posthorn::error_detail::forbidden ? "forbidden" : "not forbidden") << '\n';
}
"""

TYPESCRIPT = """
import { connect, serve } from 'posthorn';
import { answer, text } from './answer.ts';
import { room } from './room.ts';
import { tokenFor } from './token.ts';

if (process.argv[2]) await serve('chat', [room, answer]);
else {
  const server = await connect();
  const client = await connect({ token: await tokenFor(server, 'anna') });
  await client.call(room, 'lobby').say({ text: 'Hello' });
  for await (const line of client.watch(room, 'lobby').latest()) {
    console.log(line);
    break;
  }
  await client.start(answer, 'anna:2', { prompt: 'Why not?' });
  let pieces = '';
  for await (const event of client.read(answer, 'anna:2', text)) pieces += `${event.value}|`;
  console.log(pieces);
  console.log(await client.start(answer, 'annabel:1', { prompt: '' }).catch(error => error.code));
  await Promise.all([client.close(), server.close()]);
}
"""

PYTHON = """
import sys
import posthorn
from answer import answer, text
from room import Room
from tokens import token_for

if sys.argv[1:]:
    sys.exit(posthorn.serve("chat", [Room, answer]))
with posthorn.Client() as server, posthorn.Client(token=token_for(server, "anna")) as client:
    client.call(Room.say, "lobby", text="Hello")
    print(next(iter(client.watch(Room.latest, "lobby"))))
    client.start(answer, "anna:2", prompt="Why not?")
    print("".join(f"{event.value}|" for event in client.read(answer, "anna:2", text)))
    try:
        client.start(answer, "annabel:1", prompt="")
    except posthorn.ForbiddenError:
        print("forbidden")
"""


def write_files(folder: pathlib.Path, main_name: str, main: str) -> pathlib.Path:
    for _, name, content in [*BLOCK.findall(PAGE.read_text(encoding="utf-8")), ("", main_name, main)]:
        if name:
            (folder / name).write_text(content, encoding="utf-8")
    return folder


def check_page(t: Any, folder: pathlib.Path, program: list[str], environment: dict[str, str], **renamed: str) -> None:
    needed("curl", "jq")
    section = PAGE.read_text(encoding="utf-8").partition("\n## Server-sent events\n")[2]
    commands, shown_event = (content for _, _, content in BLOCK.findall(section)[:2])
    for old, new in renamed.items():
        commands = re.sub(rf"\b{old}\b", new, commands)

    def work() -> None:
        node = t.node(start=False)
        node.port, node.http_port = 5672, 15672
        node.start()

        def start(*command: str) -> typescript_sdk.script:
            running = typescript_sdk.script(t, node, "", environment=environment, start=False)
            running.folder, running.command = folder, list(command)
            return running.start()

        worker = start(*program, "--worker")
        poll("the worker connects", lambda: worker.exited() or request(node.http_port, "/api/workers")[1], 60)
        require(not worker.exited(), worker.output())
        # The last command never ends, so the end of the namespace stops it.
        shell = start("bash", "-ec", commands).wait_for("anna: Hello")
        events = [json.loads(each) for each in re.findall(r"data: (.+)", shell.output() + shown_event)]
        *values, shown = [each for each in events if isinstance(each, dict) and each.get("type") == "value"]
        equal([each["value"] for each in values], ["You asked: ", "Why? "])
        equal(values[-1] | {"cursor": ""}, shown | {"cursor": ""}, "the event on the page")
        run_program("curl", "-fsu", "guest:guest", f"localhost:15672/actors/room/lobby/{renamed.get('say', 'say')}", "--json", '{"text": "Bye"}')
        shell.wait_for("guest: Bye")
        equal(start(*program).finish().splitlines(), PRINTED)

    apart(t, work)


def test_in_cpp(t: Any) -> None:
    environment = library_variables(t)
    folder = write_files(typescript_sdk.project(t), "main.cpp", CPP)
    run_program("sh", "-ec", "capnp compile -oc++ room.capnp; clang++ -std=c++20 -o chat main.cpp *.capnp.c++ $(pkg-config --cflags --libs posthorn)",
                cwd=folder, env=os.environ | environment)
    check_page(t, folder, ["./chat"], environment, start="Question", say="Say", latest="Latest")


def test_in_typescript(t: Any) -> None:
    check_page(t, write_files(typescript_sdk.project(t), "app.ts", TYPESCRIPT), ["node", "--import", "posthorn/register", "app.ts"], {})


def test_in_python(t: Any) -> None:
    folder = write_files(typescript_sdk.project(t), "app.py", PYTHON)
    check_page(t, folder, [sys.executable, "app.py"], {"PYTHONPATH": str(python_sdk.SDK / "src")})
