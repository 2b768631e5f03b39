"""Named activities."""

import asyncio
from dataclasses import dataclass

import pytest

import posthorn


@dataclass
class Receipt:
    to: str
    attempts: int


def test_an_activity_is_retried_with_its_key_and_a_call_overrides_its_options(posthorn_node):
    keys = []

    @posthorn.activity("mail", attempts=3)
    def mail(to: str) -> Receipt:
        attempt = posthorn.attempt()
        keys.append(attempt.key)
        if attempt.attempts < 2:
            raise OSError("the server is down")
        return Receipt(to, attempt.attempts)

    @posthorn.workflow("notify")
    async def notify(w, attempts: int | None = None) -> Receipt:
        return await w.with_options(attempts=attempts).activity(mail, to="anna")

    node = posthorn_node([mail, notify])
    assert node.call(notify, "1") == Receipt("anna", 2)
    with pytest.raises(posthorn.RejectedError, match="the server is down"):
        node.call(notify, "2", attempts=1)
    assert [keys.count(key) for key in keys] == [3, 3, 3, 1]


def test_an_activity_rejects_without_retries_accepts_any_type_and_can_compensate(posthorn_node):
    calls = []

    @posthorn.activity("book")
    async def book(cents: int) -> None:
        calls.append(cents)
        if cents > 100:
            raise posthorn.Reject("too much")

    @posthorn.remote_activity("book")
    @posthorn.named("Book")
    def book_elsewhere(*, cents: int) -> None: ...

    @posthorn.workflow("pay")
    async def pay(w):
        await w.activity(book_elsewhere, cents=5)
        w.on_failure(book, -5)
        (error,) = await asyncio.gather(w.activity("book", "call", {"cents": []}), return_exceptions=True)
        w.report(str(error))
        await w.activity(book, 500)

    run = posthorn_node([book, pay]).start(pay, "1")
    with pytest.raises(posthorn.RejectedError, match="too much"):
        run.result()
    assert "invalid message: cents" in run.progress()
    assert calls == [5, 500, -5]


def test_an_activity_keeps_its_progress_when_its_worker_dies_and_ends_with_its_run(posthorn_node):
    starts = []

    @posthorn.activity("scan", heartbeat_timeout=5)
    def scan() -> None:
        attempt = posthorn.attempt()
        starts.append(attempt.progress)
        for row in range(attempt.progress or 0, 1000):
            node.sleep(1)
            attempt.heartbeat(row + 1)

    @posthorn.workflow("audit")
    async def audit(w):
        await w.activity(scan)

    node = posthorn_node([scan, audit])
    run = node.start(audit, "1")
    node.advance(10.5)
    node.kill_worker()
    node.advance(60)
    run.cancel()
    node.advance(30)
    assert (starts, run.describe().state) == ([None, 10], "cancelled")


def test_a_scripted_call_is_decoded_and_workflow_code_cannot_call_an_activity_directly(scripted_run):
    @posthorn.activity("mail", retry_min=2)
    def mail(to: str) -> Receipt:
        return Receipt(to, posthorn.attempt().attempts)

    assert mail.manifest()["options"] == {"retryMin": 2000}
    run = scripted_run(lambda w: w.activity(mail, "anna") and mail("anna"), mail)
    result = run.start()
    assert result["entries"][0].pop("digest") and result["entries"][0].pop("release")
    assert result["entries"] == [
        {"e": "started", "step": 1, "kind": "call", "name": "mail", "type": "call", "body": {"to": "anna"}}
    ]
    assert "use `w.activity`" in result["reason"]
    assert run.one(do="call", actor="mail", body={"to": "anna"}, attempts=3)["body"] == {"to": "anna", "attempts": 3}
    assert run.one(do="call", actor="mail/1", body={})["verdict"] == "rejected"


def test_a_turn_and_a_run_send_to_an_activity(posthorn_node):
    spoken = []

    @posthorn.activity("speak")
    def speak(word: str) -> None:
        spoken.append(word)

    @posthorn.actor("caller")
    class Caller:
        def go(self) -> None:
            posthorn.turn().send(speak, "turn")

    @posthorn.workflow("sender")
    async def sender(w):
        w.send(speak, "run")

    node = posthorn_node([speak, Caller, sender])
    node.call(Caller.go, "1")
    node.call(sender, "1")
    node.advance(1)
    assert sorted(spoken) == ["run", "turn"]
