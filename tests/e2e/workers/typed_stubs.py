"""`posthorn types`, and the project of `posthorn new --lang python`."""
import json
import os
import pathlib
import subprocess
import sys
import types

import python_sdk
import typescript_sdk
from harness import equal, require, skip
from languages import native, wait_for_workers
from ports import free_port
from service_api import command, contains, request
from worker_client import actor, manifest, worker

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "posthorn")
HOSTILE = '*/ throw 1; /* """\nraise SystemExit(9) # type: x \u2028 \x1b \u202e ${x} ä 😀 \\'
TEXT = {"type": "string", "description": HOSTILE}
TREE = {"type": "object", "description": "@ts-expect-error", "required": ["from"], "properties": {
    "from": TEXT, HOSTILE: {"enum": [HOSTILE, 1, True, None]}, "": TEXT, "self": TEXT, "aB": TEXT, "a_b": TEXT, "__x": TEXT, "1": TEXT,
    "list": {"type": "array", "items": {"$ref": "#"}}, "loop": {"$ref": "#/properties/loop"}, "far": {"$ref": "other.json"},
    "pair": {"type": "array", "prefixItems": [TEXT, {"type": ["number", "null"]}]},
    "inner": {"description": HOSTILE, "properties": {"w": TEXT, "items": {"type": "object", "additionalProperties": {"$ref": "#"}}}}}}
# Its references multiply to 4 ** 30 alternatives.
BOMB = {"$ref": "#/$defs/0", "$defs": {str(n): {"anyOf": [{"$ref": f"#/$defs/{n + 1}"}] * 4} for n in range(30)}}
ODD_KINDS = [{"name": "class", "type": "actor", "queries": {"list": {}}, "outputs": {"import": {"schema": TREE}, "a$b": {}}, "messages": {
    "import": {"schema": TREE, "reply": TREE}, "new": {"schema": BOMB}, "a:$b": {"schema": {"properties": {}}}, "a-b": {}, "__init__": {}}},
    *(actor(name, "int") for name in ("posthorn", "any", "none", "9", "a-b", "a.b", "then", "class-import"))]

CART = """
import dataclasses, posthorn

@dataclasses.dataclass
class Item:
    price: int
    picture: bytes = b""

add, close = posthorn.Update("add", Item, Item), posthorn.Signal("close", Item)
items = posthorn.Output("items", Item)

@posthorn.workflow("cart", outputs=[items])
async def cart(context: posthorn.WorkflowContext, w: int = 100) -> int:
    added = await context.update(add)
    added.reply(added.value)
    context.write(items, added.value)
    return w + added.value.price + (await context.signal(close)).price

posthorn.serve("carts", [cart])
"""

TYPESCRIPT = """
import assert from 'node:assert/strict';
import { allow, serve, workflow } from 'posthorn';
import * as kinds from './kinds.ts';

const own = workflow('own', async w => w.child(kinds.cppChild, await w.activity(kinds.cppActivity, { big: 2n ** 62n + 1n, blob: Uint8Array.of(255) })));
const app = await serve('own', [own]);
const baton = await (await app.start(own, '1')).result();
assert.deepEqual([BigInt(baton.big), baton.blob, baton.trail], [2n ** 62n + 1n, [255], ' cpp-activity cpp-child']);
assert.equal((await (await app.start(kinds.cppParent, '1', { language: 'cpp', baton })).result()).big, baton.big);
assert.deepEqual(await app.call(kinds.cppActor, '1').PassOn({ big: 1 }), { big: '1', blob: [], trail: ' cpp-actor' });
const tree: kinds.ClassImportInput = { from: 'a', HOSTILE: HOSTILE, list: [{ from: 'b', pair: ['c', null] }] };
assert.deepEqual(await app.call(kinds.class_, '1').import(tree), tree);
assert.deepEqual(await app.query(kinds.class_, '1').list(), {});
const run = await app.start(kinds.cart, '1');
assert.deepEqual((await run.update(kinds.cartAdd, { price: 2, picture: Uint8Array.of(7) })).picture, [7]);
await app.query(kinds.cartQueries, '1').progress();
await run.signal(kinds.cartClose, { price: 3 });
assert.equal(await run.result(), 105);
const prices: number[] = [];
for await (const event of app.read(kinds.cart, '1', kinds.cartItems)) if (event.type === 'value') prices.push(event.value.price);
assert.deepEqual(prices, [2]);
assert.deepEqual(allow(kinds.cart, '1', [kinds.cartClose, kinds.cartItems]), { kind: 'cart', id: '1', handlers: ['close'], outputs: ['items'] });
await app.close();

export function mistakes() {
  // @ts-expect-error
  app.call(kinds.class_, '1').import({ from: 'a', list: [{ from: 1 }] });
  // @ts-expect-error
  app.call(kinds.cppActor, '1').PassOn({ big: 'many' });
  // @ts-expect-error
  run.signal(kinds.cartClose, {});
}
"""

PYTHON = """
import asyncio, typing, kinds, posthorn

@posthorn.workflow("own")
async def own(w: posthorn.WorkflowContext) -> kinds.CppChildPassOn:
    return await w.child(kinds.cpp_child, "1", **await w.activity(kinds.cpp_activity, big=2**62 + 1, blob=b"\\xff"))

def check(client: posthorn.Client) -> None:
    baton = client.start(own, "1").result()
    assert baton == {"big": 2**62 + 1, "blob": b"\\xff", "trail": " cpp-activity cpp-child"}, baton
    assert client.start(kinds.cpp_parent, "1", language="cpp", baton={"big": -5}).result()["big"] == -5
    assert client.call(kinds.CppActor.pass_on, "1", big=1)["trail"] == " cpp-actor"
    leaf: kinds.ClassImportInput = {"from": "b", HOSTILE: HOSTILE, "pair": ("c", None)}
    tree = client.call(kinds.Class.import_, "1", from_="a", a_b="x", a_b2="y", list_=[leaf])
    typing.assert_type(tree["list"][0]["from"], str)
    assert dict(tree) == {"from": "a", "aB": "x", "a_b": "y", "list": [leaf]}, tree
    assert client.call(kinds.Class.list_, "1") == {}
    assert client.call(kinds.Class.init, "1", {"a": 1}) == {"a": 1}
    run = client.start(kinds.cart, "1", w2=10)
    assert run.update(kinds.cart_add, kinds.CartAddInput(price=2, picture=b"7"))["picture"] == b"7"
    client.call(kinds.CartQueries.progress, "1")
    run.signal(kinds.cart_close, kinds.CartCloseInput(price=3))
    assert typing.assert_type(run.result(), int) == 15
    [event] = client.read(kinds.cart, "1", kinds.cart_items)
    assert isinstance(event, posthorn.OutputValue) and typing.assert_type(event.value["price"], int) == 2
    if typing.TYPE_CHECKING:  # A strict mypy reports an unused `ignore`.
        client.call(kinds.Class.import_, "1", from_="a", list_=[{"from": 1}])  # type: ignore
        client.call(kinds.CppActor.pass_on, "1", big="many")  # type: ignore
        run.signal(kinds.cart_close, 3)  # type: ignore

async def main() -> None:
    async with posthorn.Worker("own", [own]):
        with posthorn.Client() as client:
            await asyncio.to_thread(check, client)

asyncio.run(main())
"""


def succeeds(t, node, folder, *words):
    source = str(python_sdk.SDK / "src")
    variables = {"POSTHORN_URL": typescript_sdk.url_of(node), "POSTHORND": t.suite.posthornd, "PYTHONPATH": source, "MYPYPATH": source}
    done = subprocess.run(words, cwd=folder, env={**os.environ, **variables}, capture_output=True, text=True, timeout=300, check=False)
    equal(done.returncode, 0, done.stdout + done.stderr)


def check_with_mypy(t, node, folder, *files):
    if not (CACHE / "python/bin/mypy").exists():
        raise skip("mypy is not installed")
    succeeds(t, node, folder, CACHE / "python/bin/mypy", "--strict", "--follow-imports=silent", "--cache-dir", CACHE / "stubs-mypy", *files)


def project_with_stubs(t, node, language, source, cpp_workers):
    wait_for_workers(node, cpp_workers)
    folder = typescript_sdk.project(t)
    (folder / "carts.py").write_text(CART, encoding="utf-8")
    python_sdk.program(t, node, folder / "carts.py")
    worker(t, node, manifest("odd", *ODD_KINDS)).serve(lambda name, state, message: {"reply": json.loads(message["body"])})
    wait_for_workers(node, cpp_workers + 2)
    written = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "types", f"--{language}")
    equal((written.returncode, written.stderr), (0, ""))
    require(written.stdout.replace("\n", "").isprintable(), "the stubs have control characters")
    (folder / f"kinds.{language}").write_text(written.stdout, encoding="utf-8")
    (folder / f"use.{language}").write_text(source.replace("HOSTILE", json.dumps(HOSTILE, ensure_ascii=language == "ts")), encoding="utf-8")
    return folder


def check_that_no_signal_was_adopted(node):
    paths = request(node.http_port, "/actors/openapi.json")[1]["paths"]
    equal([f"/actors/own/{{id}}/{name}" in paths for name in ("start", "add", "close")], [True, False, False])


def test_typescript_calls_through_its_stubs(t):
    node = t.node()
    native(t, node, "tests/languages/relay")
    folder = project_with_stubs(t, node, "ts", TYPESCRIPT, cpp_workers=1)
    tools = typescript_sdk.SDK / "node_modules"
    options = "--noEmit --strict --skipLibCheck --allowImportingTsExtensions --module nodenext --target es2022 --types node --typeRoots"
    succeeds(t, node, folder, tools / ".bin/tsc", *options.split(), tools / "@types", "use.ts")
    succeeds(t, node, folder, "node", "--import", "posthorn/register", "use.ts")
    check_that_no_signal_was_adopted(node)


def test_python_calls_through_its_stubs(t):
    node = types.SimpleNamespace(port=free_port(), http_port=free_port())
    native(t, node, "tests/languages/relay", "data", node.port, node.http_port)
    folder = project_with_stubs(t, node, "py", PYTHON, cpp_workers=0)
    succeeds(t, node, folder, sys.executable, "use.py")
    check_that_no_signal_was_adopted(node)
    equal(t.posthorn("new", "--lang", "python", folder / "shop").returncode, 0)
    check_with_mypy(t, node, folder, "use.py", "kinds.py", "shop/app.py")


def test_kinds_can_be_chosen(t):
    node = t.node()
    contains(command(t, node, "types", "--py", code=1), "describes no kinds")
    worker(t, node, manifest("shop", actor("stock", "add"), actor("users", "add")))
    contains(command(t, node, "types", code=2), "either --ts or --py")
    contains(command(t, node, "types", "--ts", "stok", code=1), "no kind 'stok'")
    chosen = command(t, node, "types", "--ts", "users")
    require('"users"' in chosen and "stock" not in chosen, chosen)


def test_a_new_python_project_passes_its_test_and_serves(t):
    node, folder = t.node(), pathlib.Path(t.directory, "shop")
    contains(t.posthorn("new", "--lang", "python", folder).stdout, "python -m posthorn dev app.py")
    # Only an installed package registers its plugin.
    succeeds(t, node, folder, sys.executable, "-m", "pytest", "-p", "posthorn.testing.pytest_plugin")
    python_sdk.program(t, node, folder / "app.py")
    wait_for_workers(node, 1)
    equal(request(node.http_port, "/actors/counter/a/add", {"amount": 1}), (200, 1))
