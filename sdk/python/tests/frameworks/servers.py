"""One HTTP server on loopback, which plays a payment service and an OTLP receiver."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest


class Span(NamedTuple):
    name: str
    trace: str
    id: str
    parent: str
    is_of_node: bool


class Outside(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.spans = []
        self.charges = []
        """The headers of each request for a charge."""
        self.may_charge = threading.Event()
        self.may_charge.set()


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body, status, reply = self.rfile.read(int(self.headers["content-length"])), 200, b""
        if self.path == "/charges":
            self.server.charges.append(self.headers)
            self.server.may_charge.wait(60)
            status, reply = (402, b"") if int(body) > 1000 else (200, b"paid " + body)
        else:
            self.server.spans += (_json_spans if "json" in self.headers["content-type"] else _protobuf_spans)(body)
        self.send_response(status)
        self.send_header("content-length", str(len(reply)))
        self.end_headers()
        self.wfile.write(reply)


def _json_spans(body):
    scopes = [scope for resource in json.loads(body)["resourceSpans"] for scope in resource["scopeSpans"]]
    spans = [span for scope in scopes for span in scope["spans"]]
    return [Span(one["name"], one["traceId"], one["spanId"], one.get("parentSpanId", ""), True) for one in spans]


def _protobuf_spans(body):
    resources = ExportTraceServiceRequest.FromString(body).resource_spans
    spans = [span for resource in resources for scope in resource.scope_spans for span in scope.spans]
    return [Span(one.name, one.trace_id.hex(), one.span_id.hex(), one.parent_span_id.hex(), False) for one in spans]


@contextmanager
def outside_services():
    with Outside() as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield server
        finally:
            server.may_charge.set()
            server.shutdown()
