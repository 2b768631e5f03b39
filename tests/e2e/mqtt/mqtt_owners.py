"""An MQTT session and its client id belong to their user."""
import itertools

import stomp_clients
from harness import closes, equal, poll
from mqtt_access import ANN, add_user, permit_topics
from mqtt_raw import will_of
from mqtt_stage import UNAVAILABLE, own_stage


def with_ann(t):
    """Clients without a login are the user guest."""
    s = own_stage(t)
    add_user(s)
    return s


def require_refused(s, client_id, **login):
    """In a cluster, three consecutive attempts reach all nodes."""
    def code_of(version, arguments):
        return poll("the node decides", lambda: (code := s.refusal(version, client_id, **arguments, **login)) not in UNAVAILABLE and [code])[0]
    for arguments, version in itertools.product(({"clean": True}, {"clean": False, "session_expiry": 600}), (4, 5, 5)):
        equal(code_of(version, arguments), 5 if version == 4 else 0x87, str(arguments))


def keeps_connections(s):
    witness = s.connect().subscribe(s.topic("will"))
    for owner in (s.connect(), s.connect(will=will_of(s.topic("will"))), s.persistent()):
        require_refused(s, owner.id, **ANN)
        owner.ping()
    witness.silent()


def keeps_stored_sessions(s):
    owner = s.persistent(**ANN).subscribe(s.topic("door"))
    owner.disconnect()
    s.connect().publish(s.topic("door"), "code")
    require_refused(s, owner.id)
    s.resume(owner, **ANN).expect("code")


def test_another_user_does_not_take_over_a_connection(t):
    s = with_ann(t)
    keeps_connections(s)
    poll("the log names the user", lambda: "belongs to a user other than 'ann'" in s.node.log_tail(100))


def test_another_user_neither_resumes_nor_discards_a_session(t):
    keeps_stored_sessions(with_ann(t))


def test_an_id_is_free_when_its_session_has_ended(t):
    s = with_ann(t)
    for arguments in ({}, {"will": will_of("t")}):
        previous = s.connect(**arguments)
        previous.disconnect()
        poll("another user gets the id", lambda previous=previous: s.refusal(5, previous.id, **ANN) == 0)


def test_a_session_outlives_its_user_until_its_queue_is_deleted(t):
    s = with_ann(t)
    owner = s.persistent(**ANN).subscribe("door")
    owner.disconnect()
    s.connect().publish("door", "code")
    s.api("DELETE", "users/ann", status=204)
    require_refused(s, owner.id)
    s.api("DELETE", f"queues/%2F/mqtt-subscription-{owner.id}qos1", status=204)
    successor = s.resume(owner, is_present=False)
    s.connect().publish("door", "for the former subscription")
    successor.silent()
    successor.disconnect()
    add_user(s)
    require_refused(s, owner.id, **ANN)


def test_other_protocols_do_not_reach_a_session(t):
    s = with_ann(t)
    owner = s.persistent().subscribe("door")
    owner.disconnect()
    s.connect().publish("door", "code")
    queue = f"mqtt-subscription-{owner.id}qos1"
    for right, attempt in (("read", lambda c: c.consume(queue)), ("write", lambda c: c.bind(queue, "amq.topic", "#")),
                           ("configure", lambda c: c.call("queue.delete", queue=queue))):
        with closes(403, f"ACCESS_REFUSED - {right} access to queue '{queue}' in vhost '/' refused for user 'ann': it needs the tag management"):
            attempt(s.node.connect(**ANN).channel())
    permit_topics(s, read=r"^to\.{client_id}$", write="")
    with stomp_clients.fails("read access to topic"):
        stomp_clients.client(s.node.port, login=(ANN["user"], ANN["password"]), client_id=owner.id).subscribe("/topic/to." + owner.id)
    s.api("PUT", "users/ann", {"tags": "management"}, 204)
    equal(s.node.connect(**ANN).channel().count(queue), (1, 0), "a management tag opens the queue")
