"""paho, mosquitto-clients and MQTT.js, over TCP, TLS and WebSocket. With --peer, they use only TCP."""
import os
import queue

from harness import equal, library, require, run_program, skip
from mqtt_raw import DEADLINE, VERSIONS, connect_frame, frame
from mqtt_stage import own_stage, stage
from subjects import HERE
from transport import authority, tls_options

LISTENERS = {"mqtt": "mqtt", "mqtts": "mqtts", "ws": "web-mqtt", "wss": "web-mqtts"}  # The keys are URL schemes.


def with_all_listeners(t):
    """Returns a stage, its (scheme, port) pairs, and the path of its CA certificate."""
    root = authority(t.directory)
    if t.suite.peer:
        return stage(t), [("mqtt", t.suite.peer.port)], root.certificate
    s = own_stage(t, *tls_options(root.issue("node")), listeners=LISTENERS.values())
    return s, [(scheme, port) for scheme, name in LISTENERS.items() for port in (s.node.ports[name], s.node.port)], root.certificate


class paho_client:
    """A persistent session of paho 1 or 2, whose callbacks become a queue of events."""

    def __init__(self, client_id, version, scheme, port, ca):
        paho = library("paho.mqtt.client")
        api = [paho.CallbackAPIVersion.VERSION1] if hasattr(paho, "CallbackAPIVersion") else []
        self.client = paho.Client(*api, client_id=client_id, protocol=version, clean_session=None if version == 5 else False,
                                  transport="websockets" if scheme.startswith("ws") else "tcp")
        self.events, options = queue.Queue(), {}
        self.client.on_connect = lambda _, __, flags, code, *more: self.events.put(("connected", code))
        self.client.on_subscribe = lambda *_: self.events.put("subscribed")
        self.client.on_message = lambda _, __, message: self.events.put((message.payload, message.qos))
        self.client.ws_set_options("/ws")
        self.client.username_pw_set("guest", "guest")
        if scheme in ("mqtts", "wss"):
            self.client.tls_set(ca)
        if version == 5:
            options = {"clean_start": False, "properties": library("paho.mqtt.properties").Properties(paho.CONNECT >> 4)}
            options["properties"].SessionExpiryInterval = 600
        self.client.connect("127.0.0.1", port, **options)
        self.client.loop_start()
        self.expect(("connected", 0))

    def expect(self, event):
        got = self.events.get(timeout=DEADLINE)
        require(got == event, f"expected {str(event)[:100]}, got {str(got)[:100]}")

    def close(self):
        self.client.disconnect()
        self.client.loop_stop()


def test_paho_exchanges_messages_and_resumes_over_every_transport(t):
    """[mqtt 1] [mqtt 4]"""
    s, addresses, ca = with_all_listeners(t)
    for scheme, port in addresses:
        for version in VERSIONS:
            name = s.new_id()
            device = paho_client(name, version, scheme, port, ca)
            device.client.subscribe(name, 2)
            device.expect("subscribed")
            for qos, size in ((2, 200), (1, 70_000), (0, 1)):
                payload = t.random.randbytes(size)
                device.client.publish(name, payload, qos)
                device.expect((payload, qos))
            device.close()
            s.connect().publish(name, "queued", 2)
            device = paho_client(name, version, scheme, port, ca)
            device.expect((b"queued", 2))
            device.close()


def test_mosquitto_clients_use_sessions_retained_messages_and_properties(t):
    """[mqtt 1] [mqtt 11] [mqtt 16]"""
    s, addresses, ca = with_all_listeners(t)
    for scheme, port in [each for each in addresses if each[0].startswith("mqtt")][::2]:
        for version in ("31", "311", "5"):
            name = s.new_id()
            common = ["-h", "127.0.0.1", "-p", port, "-V", version, "-q", 2, *(["--cafile", ca] if scheme == "mqtts" else [])]
            member = ["mosquitto_sub", *common, "-W", 30, "-c", "-i", name, "-t", f"$share/g/{name}/+"]
            properties = ["-D", "publish", "user-property", "unit", "C"] if version == "5" else []
            run_program(*member, "-E")
            run_program("mosquitto_pub", *common, "-t", f"{name}/a", "-r", "-m", "21", "--repeat", 3, *properties)
            equal(run_program(*member, "-C", 3, "-F", "%p %q %r"), ["21 2 0"] * 3)
            equal(run_program("mosquitto_sub", *common, "-W", 30, "-t", f"{name}/#", "-C", 1, "-F", "%t %p %r %P"),
                  [f"{name}/a 21 1 {'unit:C' if properties else ''}"])


def test_mqtt_js_uses_version_5_over_every_transport(t):
    """[mqtt 8] [mqtt 10] [mqtt 17]"""
    modules = t.suite.options.node_modules
    if not modules:
        raise skip("no --node-modules given")
    s, addresses, ca = with_all_listeners(t)
    urls = [f"{scheme}://127.0.0.1:{port}/ws" for scheme, port in addresses]
    equal(run_program("node", HERE / "mqtt" / "request_reply.js", s.root, ca, *urls, env={**os.environ, "NODE_PATH": os.path.abspath(modules)}), urls)


def test_websocket_messages_may_split_packets_but_not_be_text(t):
    """[mqtt 2]"""
    s, websocket = own_stage(t), library("websocket")
    sock = websocket.create_connection(f"ws://127.0.0.1:{s.node.port}/ws", DEADLINE, subprotocols=["mqtt"], socket=s.raw().sock)
    data, received = connect_frame(4, "browser") + frame("pingreq") * 2, b""
    for piece in (data[:1], b"", data[1:-1], data[-1:]):
        sock.send_binary(piece)
    while len(received) < 8:
        received += sock.recv()
    equal(received, frame("connack", b"\0\0") + frame("pingresp") * 2)
    sock.send(frame("publish", b"\0\1t").decode())
    equal(sock.recv_data()[0], websocket.ABNF.OPCODE_CLOSE)
