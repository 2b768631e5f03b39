"""Logs in, publishes and consumes over each protocol, with real clients.

    node = t.node(options=[*node_flags(), ...])
    for protocol in PROTOCOLS:
        round_trip(node, protocol, user, password)

The user needs all permissions in "/" on names that begin with "login", and on amq.default. MQTT also needs amq.topic and
mqtt-subscription-….
"""
import contextlib
import functools
import logging
import time
import uuid

import stomp_clients
from harness import equal, free_port, library, poll, require

WITHIN = 60


class Refused(AssertionError):
    """The node has refused the login or the virtual host."""


def node_flags():
    return ["--kafka", f"127.0.0.1:{free_port()}", "--zmtp", f"127.0.0.1:{free_port()}?mechanism=plain"]


def port_of(node, listener):
    return int(node.options[node.options.index(f"--{listener}") + 1].partition("?")[0].rpartition(":")[2])


def over_amqp091(node, user, password, name):
    pika = library("pika")
    try:
        connection = pika.BlockingConnection(pika.ConnectionParameters(
            "127.0.0.1", node.port, credentials=pika.PlainCredentials(user, password), socket_timeout=WITHIN, stack_timeout=WITHIN))
    except (pika.exceptions.ProbableAuthenticationError, pika.exceptions.ProbableAccessDeniedError) as error:
        raise Refused(repr(error)) from None
    with connection:
        channel = connection.channel()
        channel.queue_declare(name, exclusive=True)
        channel.basic_publish("", name, name)
        return next(channel.consume(name, auto_ack=True, inactivity_timeout=WITHIN))[2]


def over_amqp10(node, user, password, name):
    proton = library("proton")
    logging.getLogger("proton").setLevel(logging.CRITICAL)
    try:
        # Proton, librdkafka and libzmq do not send an empty user name.
        connection = library("proton.utils").BlockingConnection(f"127.0.0.1:{node.port}", WITHIN, user=user or "-", password=password,
                                                                allowed_mechs="PLAIN", allow_insecure_mechs=True)
        sender = connection.create_sender(name)
    except proton.ConnectionException as error:
        require("unauthorized-access" in str(error), error)
        raise Refused(str(error)) from None
    with contextlib.closing(connection):
        sender.send(proton.Message(name))
        return connection.create_receiver(name).receive().body.encode()


def over_mqtt(version, node, user, password, name):
    client, codes, received = library("paho.mqtt.client").Client(name, protocol=version), [], []
    client.username_pw_set(user, password)
    client.on_connect = lambda _client, _data, _flags, code, *_: codes.append(getattr(code, "value", code))
    client.on_subscribe = lambda *_: client.publish(name, name, 1)
    client.on_message = lambda _client, _data, message: received.append(message.payload)
    client.connect("127.0.0.1", node.port)
    poll("CONNACK", lambda: client.loop(0.1) or codes, WITHIN, 0)
    if codes[0]:
        raise Refused(f"CONNACK {codes[0]:#x}")
    client.subscribe(name, 1)
    poll("the message arrives", lambda: client.loop(0.1) or received, WITHIN, 0)
    client.disconnect()
    return b"".join(received)


def over_stomp(node, user, password, name):
    try:
        client = stomp_clients.client(node.port, login=(user, password))
    except stomp_clients.rejected as error:
        raise Refused(str(error)) from None
    with contextlib.closing(client):
        return client.send(f"/queue/{name}", name).subscribe(f"/queue/{name}").one().body


def over_kafka(mechanism, node, user, password, name):
    kafka, errors, reports = library("confluent_kafka"), [], []
    settings = {"bootstrap.servers": f"127.0.0.1:{port_of(node, 'kafka')}", "security.protocol": "SASL_PLAINTEXT", "log_level": 0,
                "sasl.mechanism": mechanism, "error_cb": errors.append}
    if mechanism == "PLAIN":
        settings |= {"sasl.username": user or "-", "sasl.password": password}
    else:
        settings["oauth_cb"] = lambda _: (password, time.time() + 3600)
    producer = kafka.Producer(settings)
    producer.produce(name, name, partition=0, on_delivery=lambda error, _: reports.append(error))
    while not errors and not reports:
        require(producer.poll(WITHIN), "the producer reports nothing")
    if errors:
        producer.purge(blocking=False)
        producer.poll(0)
        del producer  # It would go on logging in for as long as the exception exists.
        require("SASL" in errors[0].str() or "AUTH" in errors[0].str(), errors)
        raise Refused(errors[0].str())
    equal(reports, [None])
    with contextlib.closing(kafka.Consumer({**settings, "group.id": name, "enable.auto.commit": False, "fetch.wait.max.ms": 10})) as consumer:
        consumer.assign([kafka.TopicPartition(name, 0, 0)])
        return poll("the record arrives", lambda: consumer.poll(0.1), WITHIN, 0).value()


def over_zmtp(node, user, password, name):
    zmq = library("zmq")
    with contextlib.ExitStack() as stack:
        context = zmq.Context()
        stack.callback(context.destroy, 0)
        sender, receiver = context.socket(zmq.PUSH), context.socket(zmq.PULL)
        for socket in (sender, receiver):
            socket.plain_username, socket.metadata = (user or "-").encode(), f"X-queue:{name}".encode()
            if len(password.encode()) > 255:
                socket.metadata = f"X-token:{password}".encode()
            elif password:
                socket.plain_password = password.encode()
            events = socket.get_monitor_socket(zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED)
            socket.connect(f"tcp://127.0.0.1:{port_of(node, 'zmtp')}")
            require(events.poll(WITHIN * 1000), "the handshake does not end")
            event = library("zmq.utils.monitor").recv_monitor_message(events)["event"]
            socket.disable_monitor()
            events.close()
            if event != zmq.EVENT_HANDSHAKE_SUCCEEDED:
                raise Refused("the handshake has failed")
        sender.send_string(name)
        return receiver.poll(WITHIN * 1000) and receiver.recv()


CLIENTS = {"amqp091": over_amqp091, "amqp10": over_amqp10, "mqtt3": functools.partial(over_mqtt, 4), "mqtt5": functools.partial(over_mqtt, 5),
           "stomp": over_stomp, "zmtp": over_zmtp, "kafka": functools.partial(over_kafka, "PLAIN"),
           "kafka-oauthbearer": functools.partial(over_kafka, "OAUTHBEARER")}
TOKEN_PROTOCOLS = tuple(CLIENTS)
PROTOCOLS = TOKEN_PROTOCOLS[:-1]


def round_trip(node, protocol, user, password):
    name = f"login-{uuid.uuid4().hex[:12]}"
    equal(CLIENTS[protocol](node, user, password, name), name.encode(), f"the message over {protocol}")


def is_refused(node, protocol, user, password):
    try:
        round_trip(node, protocol, user, password)
    except Refused:
        return True
    return False
