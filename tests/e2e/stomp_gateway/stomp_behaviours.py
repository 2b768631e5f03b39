"""The numbered behaviours of STOMP in docs/reference/compatibility.md.
These tests speak only STOMP, so they also run against another broker."""
from harness import equal, poll, require
from stomp_clients import CONNECT, WITHIN, bodies, broker, client, drain, fails, name, wire


def test_the_highest_common_version_is_chosen(t):
    """[stomp 1]"""
    port = broker(t)
    for offer, chosen in ((b"1.0,1.1,1.2", "1.2"), (b"1.1,1.0,2.0", "1.1"), (b"1.0", "1.0")):
        equal(wire(port).write(CONNECT.replace(b"1.2", offer)).expect("CONNECTED").headers["version"], chosen)
    wire(port).write(CONNECT.replace(b"1.2", b"3.0")).expect("ERROR")


def test_every_version_sends_receives_and_acknowledges(t):
    """[stomp 1]"""
    port = broker(t)
    for version, value in (("1.0", "a b"), ("1.1", "a:b\nc\\d"), ("1.2", "a:b\r\nc\\dé")):
        queue, one = name(t), client(port, version)
        message = one.subscribe(queue, ack="client").send(queue, "hello", note=value).one()
        equal((message.body, message.headers["note"], message.headers["destination"]), (b"hello", value, queue))
        one.ack(message).close()
        equal(drain(port, queue), [])


def test_crlf_ends_lines_and_the_first_repeated_header_wins(t):
    """[stomp 1]"""
    port, queue = broker(t), name(t)
    line = wire(port).connect(CONNECT.replace(b"\n", b"\r\n"))
    line.write(f"SEND\r\ndestination:{queue}\r\ndestination:/queue/other\r\nn:1\r\nn:2\r\nreceipt:r\r\n\r\nx\0\r\n".encode()).expect("RECEIPT")
    equal(client(port).subscribe(queue).one().headers["n"], "1")


def test_the_oldest_version_needs_no_id_and_has_no_escapes(t):
    """[stomp 1]"""
    port, queue = broker(t), name(t)
    line = wire(port).connect(b"CONNECT\nlogin:guest\npasscode:guest\n\n\0")
    line.write(f"SUBSCRIBE\ndestination:{queue}\n\n\0SEND\ndestination:{queue}\npath:c:\\temp\n\n\0".encode())
    equal(line.expect("MESSAGE").headers["path"], "c:\\temp")
    line.write(f"UNSUBSCRIBE\ndestination:{queue}\nreceipt:r\n\n\0".encode()).expect("RECEIPT")


def test_bodies_may_contain_nul_and_frames_may_be_split(t):
    """[stomp 2]"""
    port, queue = broker(t), name(t)
    line, large = wire(port), t.random.randbytes(1_000_000)
    for byte in CONNECT + f"SEND\ndestination:{queue}\ncontent-length:3\nreceipt:r\n\na\0b\0".encode():
        line.write(bytes([byte]))
    equal([line.read().cmd, line.read().cmd], ["CONNECTED", "RECEIPT"])
    client(port).send(queue, large).call("SEND", b"y" * 700_000, destination=queue)
    line.write(f"SUBSCRIBE\nid:1\ndestination:{queue}\n\n\0".encode())
    require([line.read().body for _ in range(3)] == [b"a\0b", large, b"y" * 700_000], "the bodies are unchanged")


def test_heart_beats_keep_a_connection_and_silence_closes_it(t):
    """[stomp 3]"""
    port = broker(t)
    beating, without, silent = client(port, heartbeats=(1500, 1000)), client(port), wire(port)
    equal((beating.connected["heart-beat"], without.connected["heart-beat"]), ("1000,1500", "0,0"))
    silent.connect(CONNECT.replace(b"\n\n", b"\nheart-beat:1000,0\n\n"))
    require(silent.read().cmd in ("ERROR", "closed"), "the silent client is closed")
    silent.expect("closed")
    poll("heart-beats for more than two of the client's intervals", lambda: beating.beats >= 5, WITHIN)
    beating.close()
    without.close()
    equal(without.beats, 0)


def test_receipts_arrive_in_the_order_of_their_frames(t):
    """[stomp 4]"""
    port, queue = broker(t), name(t)
    frames = [f"SEND\ndestination:{queue}\npersistent:true", f"SEND\ndestination:{name(t, '/topic/')}", "BEGIN\ntransaction:t", "ABORT\ntransaction:t"] * 20
    line = wire(port).connect().write("".join(f"{head}\nreceipt:{n}\n\n\0" for n, head in enumerate([*frames, "DISCONNECT"])).encode())
    equal([int(line.expect("RECEIPT").headers["receipt-id"]) for _ in range(81)], list(range(81)))
    equal(len(drain(port, queue)), 20)


def test_a_client_may_send_and_leave_without_waiting(t):
    port, queue = broker(t), name(t)
    wire(port).connect().write(f"SEND\ndestination:{queue}\n\nx\0".encode() * 3).close()
    equal(bodies(client(port).subscribe(queue).take(3)), ["x"] * 3)


def test_an_unknown_host_is_an_error(t):
    """[stomp 5]"""
    line = wire(broker(t)).write(CONNECT.replace(b"host:/", b"host:nowhere"))
    equal(line.expect("ERROR").headers["message"], "Bad CONNECT")
    line.expect("closed")


def test_a_duplicate_subscription_id_is_an_error(t):
    """[stomp 5]"""
    one = client(broker(t)).subscribe(name(t), id="same")
    with fails("Duplicated subscription identifier"):
        one.subscribe(name(t), id="same")
    one.wait("closed")


def test_an_error_names_its_frame_and_follows_earlier_receipts(t):
    """[stomp 4] [stomp 5]"""
    port, queue = broker(t), name(t)
    send = f"SEND\ndestination:{queue}\npersistent:true\n"
    line = wire(port).connect().write(f"{send}receipt:1\n\na\0{send}message-id:m\nreceipt:2\n\nb\0{send}receipt:3\n\nc\0".encode())
    equal([(got.cmd, got.headers.get("receipt-id")) for got in (line.read(), line.read(), line.read())],
          [("RECEIPT", "1"), ("ERROR", "2"), ("closed", None)])
    equal(drain(port, queue), ["a"])


def test_client_acks_are_cumulative_within_one_subscription(t):
    """[stomp 6]"""
    port, first, second = broker(t), name(t), name(t)
    one = client(port).subscribe(first, ack="client").subscribe(second, ack="client")
    received = [one.send(queue, body).one() for queue, body in zip([first, second] * 3, "axbycz")]
    one.ack(received[2]).close()
    equal((drain(port, first), drain(port, second)), (["c"], ["x", "y", "z"]))


def test_individual_acks_cover_one_message(t):
    """[stomp 6]"""
    port, queue = broker(t), name(t)
    one = client(port).subscribe(queue, ack="client-individual").send(queue, *"abc")
    one.ack(one.take(3)[1]).close()
    equal(drain(port, queue), ["a", "c"])


def test_nack_requeues_unless_told_otherwise(t):
    """[stomp 6]"""
    port, queue, dead = broker(t), name(t, ""), name(t, "")
    watcher = client(port).subscribe("/queue/" + dead)
    one = client(port).subscribe("/queue/" + queue, ack="client-individual", x_dead_letter_exchange="", x_dead_letter_routing_key=dead)
    again = one.ack(one.send("/queue/" + queue, "a", expiration="600000", note="kept").one(), "NACK").one()
    equal((again.body, again.headers["redelivered"]), (b"a", "true"))
    one.ack(again, "NACK", requeue="false")
    headers = watcher.one().headers
    equal([headers.get(key) for key in ("destination", "note", "x-first-death-reason", "expiration")], ["/queue/" + dead, "kept", "rejected", None])


def test_a_lost_connection_returns_its_messages(t):
    """[stomp 7]"""
    port, queue = broker(t), name(t)
    one = client(port).subscribe(queue, ack="client").send(queue, *"ab")
    equal([each.headers.get("redelivered", "false") for each in one.take(2)], ["false"] * 2)
    one.drop()
    equal([(each.body, each.headers["redelivered"]) for each in client(port).subscribe(queue).take(2)], [(b"a", "true"), (b"b", "true")])


def test_several_transactions_hold_sends(t):
    """[stomp 8]"""
    port, queue = broker(t), name(t)
    one = client(port)
    for each in ("first", "second", "aborted", "abandoned"):
        one.call("BEGIN", transaction=each).post("SEND", each, destination=queue, transaction=each)
    one.send(queue, "plain").call("COMMIT", transaction="second").call("ABORT", transaction="aborted").call("COMMIT", transaction="first")
    with fails():
        one.call("COMMIT", transaction="first")
    equal(drain(port, queue), ["plain", "second", "first"])


def test_several_transactions_hold_acks_and_nacks(t):
    """[stomp 8]"""
    port, queue = broker(t), name(t)
    one = client(port).subscribe(queue, ack="client-individual").send(queue, *"abcde", persistent="true")
    a, b, c, d, e = one.take(5)
    one.call("BEGIN", transaction="kept").call("BEGIN", transaction="aborted")
    one.ack(a, transaction="kept").ack(b, transaction="aborted").ack(c, "NACK", transaction="kept", requeue="false").ack(d, transaction="aborted")
    one.ack(e, transaction="kept").call("ABORT", transaction="aborted").call("COMMIT", transaction="kept").ack(d).close()
    equal(drain(port, queue), ["b"])


def test_a_durable_subscription_collects_until_it_is_deleted(t):
    """[stomp 9]"""
    port, topic = broker(t), name(t, "/topic/")
    durable, sender = {"id": "mine", "durable": "true", "auto_delete": "false"}, client(port)
    client(port).subscribe(topic, **durable).call("UNSUBSCRIBE", id="mine").close()
    sender.send(topic, "kept")
    one = client(port).subscribe(topic, **durable)
    equal(one.rest(topic), ["kept"])
    one.call("UNSUBSCRIBE", **durable)
    sender.send(topic, "dropped")
    equal(one.subscribe(topic, **durable).rest(topic), [])


def test_prefetch_queue_names_and_queue_arguments_apply(t):
    """[stomp 10]"""
    port, topic, queue = broker(t), name(t, "/topic/"), name(t, "")
    one = client(port).subscribe(topic, ack="client", prefetch_count=1, x_queue_name=queue, x_max_length=2, durable="true", auto_delete="false")
    equal(one.send(topic, "a").one().body, b"a")
    one.send(topic, *"bcd")
    equal(bodies(client(port).subscribe("/amq/queue/" + queue).take(2)), ["c", "d"])


def test_streams_are_read_from_an_offset_or_a_time(t):
    """[stomp 10]"""
    port, queue = broker(t), name(t)
    sender = client(port).send(queue, *"abc", x_queue_type="stream")
    starts = {"first": "0", "offset=2": "2", "timestamp=1": "0", "next": "3"}
    readers = {start: client(port).subscribe("/amq" + queue, ack="client", prefetch_count=10, x_stream_offset=start) for start in starts}
    sender.send("/amq" + queue, "d")
    for start, reader in readers.items():
        message = reader.one()
        equal(message.headers["x-stream-offset"], starts[start], start)
        reader.ack(message).close()


def test_topics_and_exchanges_route_by_key(t):
    port, key = broker(t), name(t, "")
    wild, direct = client(port).subscribe(f"/topic/{key}.*"), client(port).subscribe(f"/exchange/amq.direct/{key}")
    client(port).send(f"/topic/{key}.a.b", "no").send(f"/exchange/amq.topic/{key}.a", "topic").send(f"/exchange/amq.direct/{key}", "direct")
    equal((wild.rest(f"/topic/{key}.end"), direct.rest(f"/exchange/amq.direct/{key}")), (["topic"], ["direct"]))


def test_a_temporary_queue_receives_replies(t):
    port, queue = broker(t), name(t)
    server, callers = client(port).subscribe(queue), {body: client(port) for body in "ab"}
    for body, caller in callers.items():
        caller.send(queue, body, reply_to="/temp-queue/replies")
    for request in server.take(2):
        require(request.headers["reply-to"].startswith("/reply-queue/"), request.headers["reply-to"])
        server.send(request.headers["reply-to"], request.body.upper())
    equal([(reply.body, reply.headers["subscription"]) for reply in map(client.one, callers.values())],
          [(b"A", "/temp-queue/replies"), (b"B", "/temp-queue/replies")])


def test_names_are_percent_decoded(t):
    """[stomp 11]"""
    port, queue = broker(t), name(t)
    client(port).send(queue + "%41%2Fb", "x")
    equal(drain(port, queue + "A%2Fb"), ["x"])


def test_a_topic_may_contain_slashes(t):
    """[stomp 11]"""
    topic = name(t, "/topic/") + "/a/b"
    equal(client(broker(t)).subscribe(topic).send(topic, "x").one().headers["destination"], topic)


def test_selectors_filter_queues_and_topics(t):
    """[stomp 12]"""
    port, queue = broker(t), name(t)
    for destination in (queue, name(t, "/topic/")):
        one = client(port).subscribe(destination, selector="color = 'red' AND price > 9")
        for body, color, price in (("a", "blue", 10), ("b", "red", 10), ("c", "red", 9), ("d", "red", 100)):
            one.send(destination, body, color=color, price=price)
        equal(bodies(one.take(2)), ["b", "d"], destination)
    equal(drain(port, queue), ["a", "c"])


def test_an_invalid_selector_is_an_error(t):
    """[stomp 12]"""
    port = broker(t)
    for destination in (name(t), name(t, "/topic/")):
        with fails():
            client(port).subscribe(destination, selector="color = = 'red'")


def test_browsing_consumes_nothing(t):
    """[stomp 12]"""
    port, queue = broker(t), name(t)
    one = client(port).send(queue, *"ab").subscribe(queue, id="b", browser="true", ack="client")
    seen = one.take(2)
    equal((bodies(seen), one.ack(seen[1]).one().headers["browser"]), (["a", "b"], "end"))
    one.call("UNSUBSCRIBE", id="b")
    equal(drain(port, queue), ["a", "b"])
