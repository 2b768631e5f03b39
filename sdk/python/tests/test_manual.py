"""Runs the code blocks of the manual. Their clients are test nodes."""

import sys
from contextlib import nullcontext
from datetime import timedelta
from types import ModuleType

import pytest

import posthorn
from manual_examples import MODULES, cell_of


@pytest.fixture
def run_examples(posthorn_node, monkeypatch):
    # The names of signals and updates are global, and other tests define the same ones.
    monkeypatch.setattr(posthorn.Signal, "defined", {})
    monkeypatch.setattr(posthorn.Update, "defined", {})

    def run(name, *kinds):
        module = ModuleType(name)
        monkeypatch.setitem(sys.modules, name, module)
        monkeypatch.setattr(
            posthorn, "Client", lambda **_: nullcontext(posthorn_node([vars(module)[k] for k in kinds]))
        )
        exec(compile(MODULES[name], name, "exec"), vars(module))
        return module

    return run


def test_the_readme(run_examples, capsys):
    run_examples("readme", "Account", "bonus")
    assert capsys.readouterr().out == "approved by ben\n"


def test_the_quick_start(run_examples, posthorn_node):
    page = run_examples("quickstart", "Stock", "order")
    assert page.first.result() == {"receipt": "receipt-995", "by": "sales"}
    page.test_an_order_without_an_approval_returns_its_lamp(posthorn_node)


def test_the_order_its_client_and_its_test(run_examples, posthorn_node, capsys):
    page = run_examples("manual", "Stock", "order")
    assert capsys.readouterr().out == "3\npaid 995\n"
    assert list(page.payments.values()) == [995]
    page.client.schedules.run_now("refill")
    assert page.client.query(page.Stock.left, "lamp") == 9
    assert page.client.limits.get("charge").at_once == 5
    page.payments.clear()
    page.test_an_order_without_an_approval_returns_its_stock(posthorn_node)
    assert not page.payments


def test_the_approval_and_the_bid_are_objects_as_http_sends_them(run_examples, posthorn_node):
    page = run_examples("manual", "Stock", "order", "auction")
    run = page.client.start(page.order, "2", sku="lamp", cents=5)
    page.client.send("order/2", "approve", {"by": "sales"})
    assert run.result() == "paid 5"
    page.client.start(page.auction, "1", minimum=100)
    assert page.client.call("auction/1", "bid", {"cents": 500}) == 500


def test_the_migration_keeps_the_other_fields(posthorn_node):
    @posthorn.actor("sale")
    class Old:
        customer: str = ""
        euros: int = 0

        def place(self) -> None:
            self.customer, self.euros = "anna", 5

    @posthorn.actor("sale", **eval(f"dict({cell_of('docs/services/actors.md', 'version=')})"))
    class New:
        customer: str = ""
        cents: int = 0

        def add(self) -> None:
            self.cents += 1

    node = posthorn_node([Old])
    node.call(Old.place, "1")
    node.deploy([New], release="2")
    node.call(New.add, "1")
    assert node.stored_state("sale/1") == {"customer": "anna", "cents": 501}


def test_the_guard_adds_a_step_only_to_new_runs(posthorn_node):
    mails = []

    def mail() -> None:
        mails.append(1)

    def release(line):
        names = {"mail": mail, "posthorn": posthorn}
        exec(f"async def flow(w: posthorn.WorkflowContext) -> None:\n    {line}\n    await w.sleep(60)", names)
        return posthorn.workflow("flow")(names["flow"])

    old, new = release("pass"), release(cell_of("docs/services/workflow-changes.md", "if w.version"))
    node = posthorn_node([old])
    run = node.start(old, "old")
    node.deploy([new], release="2")
    node.call(new, "new")
    run.result()
    assert mails == [1]


def test_the_cart(run_examples):
    page = run_examples("manual", "Stock", "order", "Cart")
    node = page.client
    node.publish("amq.topic", "scanned.anna", {"sku": "desk"})
    assert node.query(page.Cart.contents, "anna") == {"desk": 1}
    assert node.find(page.Cart, "problem", "short") == ["anna"]
    node.advance(timedelta(days=8))
    assert node.query(page.Cart.contents, "anna") == {}


def test_the_auction(run_examples, posthorn_node):
    page = run_examples("manual", "Stock", "order", "auction")
    page.test_a_bid_must_beat_the_best(posthorn_node)
    cancellations = page.client.listen("amq.topic", "auction.cancelled")
    page.client.start(page.auction, "1", minimum=100).cancel()
    assert len(page.client.take(cancellations)) == 1


def test_the_activity(run_examples, posthorn_node, capsys):
    page = run_examples("manual", "Stock", "order")

    @posthorn.workflow("letter")
    async def letter(w: posthorn.WorkflowContext) -> None:
        await w.activity(page.mail, to="ben")

    posthorn_node([letter, page.mail]).call(letter, "1")
    assert "a letter for ben" in capsys.readouterr().out


def test_the_list_the_edit_and_the_import(run_examples, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    page = run_examples("state", "Order")
    assert capsys.readouterr().out == "7 995\n1\n0 created, 1 replaced, 0 skipped, 0 failed\n"
    assert page.client.state(page.Order, "8").cents == 0
