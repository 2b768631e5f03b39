"""A shovel's AMQP 1.0 client against a scripted broker, which does what Posthorn and RabbitMQ never do."""
import socket

from amqp10_raw import AMQP_HEADER, connection, frame
from amqp10_wire import make, message, parsed
from harness import equal, require
from link_amqp10 import destination, source
from link_stage import WITHIN, posthorn_site

HANDLE, LAST_SERIAL = 9, 2**32 - 1


def connected(here, name, end, **keys):
    """Sets a shovel with one end here, and returns the broker's side of its connection."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(WITHIN)
        here.shovel(name, **end(f"amqp://127.0.0.1:{server.getsockname()[1]}?sasl=none&idle_time_out=0"), reconnect_delay=0, **keys)
        peer = connection(0, sock=server.accept()[0])
    here.t.on_exit(peer.drop)
    peer.sock.settimeout(WITHIN)
    equal(peer.read_bytes(8), AMQP_HEADER)
    return peer


def attached(peer, **fields):
    peer.write(AMQP_HEADER).post("open", container_id="peer", max_frame_size=512, idle_time_out=200).expect("begin")
    asked = peer.post("begin", remote_channel=0, next_outgoing_id=0, incoming_window=0, outgoing_window=100).expect("attach")
    return peer.post("attach", name=asked.name, handle=HANDLE, role=not asked.role, source=asked.source, target=asked.target, **fields)


def flow(peer, seen, window, **fields):
    return peer.post("flow", next_incoming_id=seen, incoming_window=window, next_outgoing_id=0, outgoing_window=100, **fields)


def transfer(peer, number, payload, **fields):
    return peer.post("transfer", payload=payload, handle=HANDLE, delivery_id=number, delivery_tag=b"t", **fields)


def test_a_sender_keeps_to_the_window_and_the_credit(t):
    here = posthorn_site(t)
    here.declare("in", messages=[b"x" * 1200, b"second"])
    peer = attached(connected(here, "s", destination))
    frames = [flow(peer, 0, 1, handle=HANDLE, delivery_count=0, link_credit=1).expect("transfer")]
    equal(flow(peer, 1, 0, echo=True).expect("flow").next_outgoing_id, 1)
    frames += [flow(peer, 1, 100).expect("transfer"), peer.expect("transfer")]
    equal((parsed(b"".join(each.payload for each in frames)).body, max(each.size for each in frames) <= 512), (b"x" * 1200, True))
    here.wait_problem("s", "no credit")
    require(peer.post("disposition", role=True, first=0, state=make("accepted")).expect("disposition").settled, "the sender settles")
    require(peer.empty_frames > 0, "no heartbeat was sent")
    equal(flow(peer, 3, 100, handle=HANDLE, delivery_count=1, link_credit=5).expect("transfer").delivery_id, 1)
    again = peer.post("disposition", role=True, first=1, settled=True, state=make("modified")).expect("transfer")
    equal((again.delivery_id, parsed(again.payload).body), (2, b"second"))
    equal(flow(peer, 5, 100, handle=HANDLE, delivery_count=3, link_credit=3, drain=True).expect("flow").delivery_count, 6)
    peer.post("disposition", role=True, first=2, last=3, settled=True, state=make("accepted"))
    here.wait_problem("s", "settled a message that was not sent")
    here.delete_shovel()
    here.expect("in", [b"second"])


def test_a_receiver_skips_aborted_messages_and_its_serials_wrap_around(t):
    here = posthorn_site(t)
    peer = attached(connected(here, "s", source, src_delete_after=2), initial_delivery_count=LAST_SERIAL)
    equal(peer.expect("flow").link_credit, 2)
    transfer(transfer(peer, LAST_SERIAL, b"junk", more=True), LAST_SERIAL, b"", aborted=True)
    renewed = peer.expect("flow")
    equal((renewed.delivery_count, renewed.link_credit), (0, 2))
    settled = transfer(transfer(peer, 0, message(b"a"), settled=True), 1, message(b"b")).expect("disposition")
    equal((settled.first, settled.last, settled.state.kind, peer.expect("detach").closed), (1, 1, "accepted", True))
    peer.post("detach", handle=HANDLE, closed=True).expect("end")
    peer.post("end").expect("close")
    here.expect("out", [b"a", b"b"])


def test_bad_input_is_a_listed_problem(t):
    """[link 9]"""
    here = posthorn_site(t)
    connected(here, "header", source).write(b"AMQP\0\0\x09\1")
    here.wait_problem("header", "does not speak AMQP 1.0")
    for number, (reason, act) in enumerate({
            "malformed frame": lambda peer: peer.write(frame(b"junk")),
            "cannot be forwarded": lambda peer: equal(transfer(peer, 0, b"junk").expect("disposition").state.kind, "released"),
            "not attached": lambda peer: peer.post("detach", handle=1),
            "out of order": lambda peer: peer.post("open", container_id="again"),
            "closed the connection: x:y: bye": lambda peer: peer.post("close", error=make("error", condition="x:y", description="bye"))}.items()):
        broker = attached(connected(here, f"s{number}", source), initial_delivery_count=0)
        broker.expect("flow")
        act(broker)
        here.wait_problem(f"s{number}", reason)
