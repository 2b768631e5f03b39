"""The rules of call tokens, and what the test server does with them."""

from datetime import timedelta

import pytest

import posthorn
from posthorn import allow
from posthorn._worker.options import WorkerSettings
from posthorn._worker.service import Service

notes = posthorn.Output("notes", str)
accept = posthorn.Signal("accept")


@posthorn.actor("room", outputs=[notes], attempts=1)
class Room:
    owner: str = ""

    @posthorn.named("Claim")
    def claim(self) -> posthorn.User:
        turn = posthorn.turn()
        self.owner = turn.user.subject
        turn.write(notes, "claimed")
        return turn.user

    def misbehave(self, on_purpose: bool) -> None:
        raise posthorn.Reject("the room is full", code="full") if on_purpose else ValueError("a secret")

    def erase(self) -> None:
        posthorn.turn().forget()

    @posthorn.query
    def who(self) -> str:
        return self.owner

    @posthorn.listing
    def of_owner(self) -> posthorn.ListEntry:
        return posthorn.ListEntry(value=self.owner, sort=0)


@posthorn.workflow("booking", signals=[accept])
async def booking(w) -> str:
    w.report("waiting")
    await w.signal(accept)
    return w.user.subject


@pytest.fixture
def node(posthorn_node):
    return posthorn_node([Room, booking])


def holder(node, *rules, **options):
    return node.with_token(node.tokens.create("anna", allow=rules, **options).token)


def test_a_rule_has_the_names_of_the_protocol():
    assert allow(Room, "1", handlers=[Room.claim, "who"], outputs=[notes]).fields == {
        "kind": "room",
        "id": "1",
        "handlers": ["Claim", "who"],
        "outputs": ["notes"],
    }
    assert allow(booking, prefix="", handlers=[accept], start=True, progress=True, result=True).fields == {
        "kind": "booking",
        "prefix": "",
        "handlers": ["accept", "start", "progress"],
        "result": True,
    }
    assert posthorn.allow_list(Room, Room.of_owner, "").fields == {"kind": "room", "list": "of_owner", "value": ""}


@pytest.mark.parametrize(
    ("make", "text"),
    [
        (lambda: allow(Room, handlers=["who"]), "either an id or a prefix"),
        (lambda: allow(Room, "1", prefix="", handlers=["who"]), "either an id or a prefix"),
        (lambda: allow(Room, "", handlers=["who"]), "must not be empty"),
        (lambda: allow(Room, "1"), "allows nothing"),
        (lambda: allow(Room, "1", handlers="who"), "must be a list"),
        (lambda: allow(Room, "1", result=True), "only to a workflow"),
        (lambda: allow(booking, "1", cancel="no"), "True or False"),
        (lambda: allow(booking, "1", handlers=[Room.who]), "is a handler of 'room'"),
        (lambda: posthorn.allow_list(Room, Room.of_owner, None), "must be a string"),
    ],
)
def test_a_wrong_rule_is_refused_where_it_is_made(make, text):
    with pytest.raises((TypeError, ValueError), match=text):
        make()


def test_a_token_has_its_expiry_and_stays_out_of_logs(node):
    before = node.now
    issued = node.tokens.create("anna", allow=[allow(Room, "1", handlers=[Room.who])], expires_after=90)
    assert timedelta(seconds=89) <= issued.expires_at - before <= timedelta(seconds=91)
    assert issued.token.startswith("pht_") and issued.token not in repr(issued)
    with pytest.raises(posthorn.InvalidError):
        node.tokens.create("anna", allow=[allow(Room, "1", handlers=[Room.who])], expires_after=timedelta(days=1))


def test_a_holder_can_do_what_its_token_names_and_nothing_else(node):
    anna = holder(
        node,
        allow(Room, prefix="a.", handlers=[Room.claim, Room.who], outputs=[notes]),
        posthorn.allow_list(Room, Room.of_owner, "anna"),
        claims={"role": "member"},
    )
    assert anna.call(Room.claim, "a.1") == posthorn.User("anna", "token", "guest", {"role": "member"})
    assert anna.query(Room.who, "a.1") == next(anna.watch(Room.who, "a.1")) == "anna"
    assert next(anna.read(Room, "a.1", notes)).value == "claimed"
    assert [row.id for row in anna.list(Room, Room.of_owner, "anna").rows] == ["a.1"]
    for forbidden in (
        lambda: anna.call(Room.erase, "a.1"),
        lambda: anna.send(Room.claim, "b.1"),
        lambda: next(anna.watch(Room.who, "b.1")),
        lambda: next(anna.read(Room, "b.1", notes)),
        lambda: anna.list(Room, Room.of_owner, "ben"),
        lambda: anna.publish("amq.topic", "key", {}),
        lambda: anna.tokens.create("ben", allow=[allow(Room, "a.1", handlers=[Room.who])]),
    ):
        with pytest.raises(posthorn.ForbiddenError):
            forbidden()


def test_a_holder_starts_signals_and_joins_a_run(node):
    anna = holder(node, allow(booking, "1", handlers=[accept], start=True, progress=True, result=True))
    run = anna.start(booking, "1")
    assert "waiting" in run.watch_progress()
    for forbidden in (run.cancel, run.describe, run.terminate):
        with pytest.raises(posthorn.ForbiddenError):
            forbidden()
    run.signal(accept)
    assert run.result() == "anna"


def test_a_holder_gets_the_text_of_a_rejection_but_not_of_a_failure(node):
    anna = holder(node, allow(Room, "1", handlers=[Room.misbehave]))
    with pytest.raises(posthorn.RejectedError, match="the room is full") as rejected:
        anna.call(Room.misbehave, "1", on_purpose=True)
    assert rejected.value.detail.code == "full"
    with pytest.raises(posthorn.RejectedError) as failed:
        anna.call(Room.misbehave, "1", on_purpose=False)
    assert "secret" not in str(failed.value) and ".py" not in str(failed.value)


def test_an_expired_token_is_refused(node):
    token = node.tokens.create("anna", allow=[allow(Room, "1", handlers=[Room.who])], expires_after=5).token
    node.advance(6)
    with pytest.raises(posthorn.RefusedError, match="the login was refused"):
        node.with_token(token).query(Room.who, "1")


def test_each_kind_of_a_manifest_has_the_token_issuers_of_its_service():
    def issuers(**options):
        service = Service("chat", [Room, booking], WorkerSettings(options))
        return [kind["options"].get("tokenIssuers") for kind in service.manifest["kinds"]]

    assert issuers(token_issuers=("web",)) == [["web"], ["web"]]
    assert issuers() == [None, None]
    with pytest.raises(TypeError, match="must be a list"):
        issuers(token_issuers="web")
