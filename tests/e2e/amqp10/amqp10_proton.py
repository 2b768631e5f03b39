"""Runs the commands of amqp10_stage.py with Qpid Proton's protocol engine, and reports what the library sees as events."""
import contextlib
import re
import select
import socket
import time

from amqp10_wire import KINDS, decode, described, encode, make, message, parsed
from harness import library, require

CODES = {kind: code for code, kind in KINDS.items()}
EXPIRY_POLICIES = ["link-detach", "session-end", "connection-close", "never"]
DISTRIBUTION_MODES = [None, "copy", "move"]


class proton_driver:
    name = "proton"

    def __init__(self):
        self.proton = library("proton")
        self.collector, self.sockets, self.objects, self.pending = self.proton.Collector(), {}, {}, []

    def call(self, command, key, **arguments):
        result = getattr(self, command)(key, **arguments)
        self.flush()
        return result

    def events(self, timeout):
        ready = select.select(list(self.sockets), [], [], 0 if self.pending else timeout)[0]
        for sock in ready:
            transport, data = self.sockets[sock], b""
            with contextlib.suppress(ConnectionError):
                data = sock.recv(max(transport.capacity(), 0))
            if data:
                transport.push(data)
            else:
                transport.close_tail()
                del self.sockets[sock]
                sock.close()
        self.flush()
        found, self.pending = self.pending, []
        return found

    def flush(self):
        while event := self.collector.peek():
            getattr(self, event.type.method, lambda _: None)(event)
            self.collector.pop()
        for sock, transport in self.sockets.items():
            transport.tick(time.monotonic())
            with contextlib.suppress(ConnectionError):
                while not transport.is_mute and (size := transport.pending()) > 0:
                    transport.pop(sock.send(transport.peek(size)))

    def keep(self, key, made):
        made.key, self.objects[key] = key, made
        return made

    def report(self, subject, **changes):
        self.pending.append((subject.key, changes))

    def to_library(self, value):
        data = self.proton.Data()
        data.decode(encode(value))
        data.rewind()
        data.next()
        return data.get_object()

    def from_library(self, value):
        data = self.proton.Data()
        data.put_object(value)
        return decode(data.encode())[0]

    def error_of(self, condition):
        return condition and make("error", condition=str(condition.name), description=condition.description, info=self.from_library(condition.info))

    def connect(self, key, port, container_id, hostname, login, tls=None, max_frame_size=32768, idle_time_out=0, window=0):
        connection, transport = self.keep(key, self.proton.Connection()), self.proton.Transport()
        connection.collect(self.collector)
        connection.container, connection.hostname = container_id, hostname
        transport.key, transport.is_mute = key, False
        transport.max_frame_size, transport.idle_timeout = max_frame_size, idle_time_out / 500  # Proton announces half of its timeout.
        if login:
            transport.sasl().allowed_mechs(login if isinstance(login, str) else "PLAIN")
            transport.sasl().allow_insecure_mechs = True
        if isinstance(login, tuple):
            connection.user, connection.password = login
        if tls:
            domain = self.proton.SSLDomain(self.proton.SSLDomain.MODE_CLIENT)
            domain.set_trusted_ca_db(tls["ca"])
            domain.set_credentials(tls["cert"], tls["key"], None)
            domain.set_peer_authentication(domain.VERIFY_PEER_NAME)
            transport.ssl(domain).peer_hostname = "localhost"
        transport.tracer = self.trace
        transport.trace(transport.TRACE_FRM)
        transport.bind(connection)
        connection.open()
        connection.only_session = connection.session()
        connection.only_session.incoming_capacity = window * max_frame_size
        connection.only_session.open()
        sock = socket.create_connection(("127.0.0.1", port), 30)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sockets[sock] = transport

    def attach(self, key, connection, name, role, source, target, snd_settle_mode=2, rcv_settle_mode=0, properties=None):
        session = self.objects[connection].only_session
        link = self.keep(key, (session.receiver if role else session.sender)(name))
        link.snd_settle_mode, link.rcv_settle_mode, link.properties, link.partial = snd_settle_mode, rcv_settle_mode, self.to_library(properties), b""
        self.set_terminus(link.source, source)
        self.set_terminus(link.target, target)
        link.open()

    def set_terminus(self, terminus, given):
        terminus.type = getattr(terminus, given.kind.upper() if given else "UNSPECIFIED")
        values = given.values if given else {}
        terminus.address, terminus.durability, terminus.dynamic = values.get("address"), int(values.get("durable", 0)), values.get("dynamic", False)
        terminus.expiry_policy = EXPIRY_POLICIES.index(values.get("expiry_policy", "session-end"))
        terminus.distribution_mode = DISTRIBUTION_MODES.index(values.get("distribution_mode"))
        for name in {"capabilities", "filter"} & set(values):
            getattr(terminus, name).put_object(self.to_library(values[name]))

    def flow(self, key, credit, drain):
        link = self.objects[key]
        link.drain_mode = False
        (link.drain if drain else link.flow)(credit)

    def credit(self, key):
        return self.objects[key].credit

    def is_draining(self, key):
        return self.objects[key].draining()

    def encode(self, _, payload):
        made, footer = self.proton.Message(), parsed(payload).footer
        made.decode(bytes(payload))
        return made.encode() + (message(footer=footer) if footer else b"")  # Proton's messages have no footer.

    def send(self, key, link, payload, settled=False, state=None, aborted=False):
        sender = self.objects[link]
        delivery = self.keep(key, sender.delivery(key))
        sender.stream(bytes(payload))
        if aborted:
            self.flush()
            delivery.abort()
        else:
            sender.advance()
            self.update(key, state, settled)

    def update(self, key, state, settled):
        delivery = self.objects[key]
        if state:
            if state.kind == "modified":
                delivery.local.failed, delivery.local.undeliverable = bool(state.delivery_failed), bool(state.undeliverable_here)
                delivery.local.annotations = self.to_library(state.message_annotations)
            elif state.kind == "transactional_state":
                delivery.local.data = self.to_library(state).value
            delivery.update(CODES[state.kind])
        if settled:
            delivery.settle()

    def detach(self, key, closed):
        (self.objects[key].close if closed else self.objects[key].detach)()

    def close(self, key):
        self.objects[key].close()

    def mute(self, key):
        self.objects[key].transport.is_mute = True

    def stop(self):
        for sock in self.sockets:
            sock.close()

    def trace(self, transport, line):
        """Proton shows empty frames and the properties of flow frames only in its trace."""
        if "<- (EMPTY FRAME)" in line:
            self.report(transport, heartbeat=True)
        elif active := re.search(r'<- @flow.*"rabbitmq:active"=(\w+)', line):
            self.report(transport, active=active[1] == "true")

    def on_session_remote_open(self, event):
        connection = event.connection
        self.report(connection, remote=make("open", offered_capabilities=list(map(str, connection.remote_offered_capabilities)),
                                            properties=self.from_library(connection.remote_properties)))

    def on_link_remote_open(self, event):
        link = event.link
        terminus, found = link.remote_source if link.is_receiver else link.remote_target, None
        if terminus.type != terminus.UNSPECIFIED:
            filters = terminus.filter.encode()
            found = make("source", address=terminus.address, distribution_mode=DISTRIBUTION_MODES[terminus.distribution_mode],
                         filter=decode(filters)[0] if filters else None)
        self.report(link, terminus=found)

    def on_delivery(self, event):
        delivery, link = event.delivery, event.link
        if link.is_sender and delivery.settled:
            is_rejected = delivery.remote_state == delivery.REJECTED
            values = [self.error_of(delivery.remote.condition)] if is_rejected else self.from_library(delivery.remote.data) or []
            self.report(delivery, state=decode(encode(described(int(delivery.remote_state), values)))[0])
            delivery.settle()
        elif delivery.readable:
            link.partial += link.recv(delivery.pending) or b""
            if not delivery.partial:
                payload, link.partial = link.partial, b""
                self.proton.Message().decode(payload)
                require(link.credit > 0, "a transfer without credit")
                self.report(link, delivery=[self.keep(f"proton{len(self.objects)}", delivery).key, payload, delivery.settled])
                link.advance()
        elif delivery.settled:
            self.report(delivery, is_settled=True)

    def on_link_remote_close(self, event):
        self.report(event.link, end=["detach", self.error_of(event.link.remote_condition)])
        event.link.close()

    def on_link_remote_detach(self, event):
        self.report(event.link, end=["detach", self.error_of(event.link.remote_condition)])

    def on_session_remote_close(self, event):
        self.report(event.connection, end=["end", self.error_of(event.session.remote_condition)])

    def on_connection_remote_close(self, event):
        self.report(event.connection, end=["close", self.error_of(event.connection.remote_condition)])
        event.connection.close()

    def on_transport_tail_closed(self, event):
        self.report(event.transport, end=["eof", self.error_of(event.transport.condition)])
