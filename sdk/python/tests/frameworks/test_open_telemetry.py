"""The spans of `open_telemetry`, in a test node."""

import pytest

import posthorn

pytest.importorskip("opentelemetry.sdk")

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from posthorn.opentelemetry import open_telemetry

proceed = posthorn.Signal("proceed")


@posthorn.actor("meter")
class Meter:
    def add(self) -> str:
        return trace.get_current_span().name

    @posthorn.query
    async def read(self) -> str:
        return trace.get_current_span().name


@posthorn.activity("notify")
def notify() -> None:
    pass


def flaky() -> None:
    if not posthorn.attempt().attempts:
        raise OSError("not yet")


@posthorn.workflow("visit", signals=[proceed], updates=[])
async def visit(w: posthorn.WorkflowContext) -> None:
    await w.call(Meter.add, "1")
    await w.signal(proceed)
    await w.sleep(60)
    await w.step(flaky)
    await w.activity(notify)


@pytest.fixture
def traced(posthorn_node):
    provider, exporter = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    tracer = provider.get_tracer("test")
    with tracer.start_as_current_span("start-up"):
        node = posthorn_node([Meter, notify, visit], hooks=[open_telemetry(provider)], cached_runs=0)
    return node, tracer, exporter


def parents_of(exporter):
    spans = exporter.get_finished_spans()
    names = {span.context.span_id: span.name for span in spans}
    return sorted((span.name, span.parent and names.get(span.parent.span_id, "unknown")) for span in spans)


def test_a_run_keeps_the_trace_of_its_start_and_a_replay_adds_no_span(traced, caplog):
    node, tracer, exporter = traced
    with tracer.start_as_current_span("request"):
        run = node.start(visit, "1")
    run.signal(proceed)
    node.advance(120)
    start = "call visit posthorn.start"
    assert parents_of(exporter) == [
        ("activity notify", start),
        (start, "request"),
        ("call visit proceed", None),
        ("request", None),
        ("start-up", None),
        ("step visit flaky", start),
        ("step visit flaky", start),
        ("turn meter add", start),
    ]
    assert [span.name for span in exporter.get_finished_spans() if not span.status.is_ok] == ["step visit flaky"]
    assert not [record for record in caplog.records if record.name.startswith("opentelemetry")]


def test_the_span_is_current_in_a_handler_and_an_explicit_traceparent_wins(traced):
    node, tracer, exporter = traced
    with tracer.start_as_current_span("request"):
        assert node.query(Meter.read, "1") == "query meter read"
        assert node.with_options(traceparent=f"00-{'1' * 32}-{'2' * 16}-01").call(Meter.add, "1") == "turn meter add"
    assert parents_of(exporter) == [
        ("call meter add", "unknown"),
        ("call meter read", "request"),
        ("query meter read", "call meter read"),
        ("request", None),
        ("start-up", None),
        ("turn meter add", "call meter add"),
    ]
