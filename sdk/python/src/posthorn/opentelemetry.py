"""Traces calls and handlers with OpenTelemetry. It needs only the package `opentelemetry-api`.

Example:
    posthorn.serve("shop", [Stock, order], hooks=[open_telemetry()])
"""

from collections.abc import Iterator
from contextlib import contextmanager

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ._hooks import Hook, HookInfo

__all__ = ["open_telemetry"]

# The protocol carries the W3C format, whichever propagator the program has chosen.
_W3C = TraceContextTextMapPropagator()


def open_telemetry(tracer_provider: trace.TracerProvider | None = None) -> Hook:
    """Returns a hook for workers and clients. Each call, turn, query, step and activity gets a span.

    Workflow code gets none, because it is replayed. Its current span is the parent of its steps.

    Args:
        tracer_provider: Default: the global one.
    """
    tracer = trace.get_tracer("posthorn", tracer_provider=tracer_provider)

    @contextmanager
    def hook(info: HookInfo) -> Iterator[None]:
        parent = _parent_of(info)
        if info.type == "workflow":
            with trace.use_span(parent, record_exception=False, set_status_on_exception=False):
                yield
            return
        kind = trace.SpanKind.CLIENT if info.type == "call" else trace.SpanKind.CONSUMER
        attributes: dict[str, str | int] = {
            "posthorn.actor": info.actor,
            "posthorn.name": info.name,
            "posthorn.attempts": info.attempts,
        }
        with tracer.start_as_current_span(_span_name(info), trace.set_span_in_context(parent), kind, attributes):
            if info.type == "call":
                carrier: dict[str, str] = {}
                _W3C.inject(carrier)
                info.traceparent = carrier.get("traceparent", info.traceparent)
            yield

    return hook


def _span_name(info: HookInfo) -> str:
    """Leaves out the actor's id, so that the number of names is bounded."""
    kind = info.actor.partition("/")[0]
    return f"activity {info.name}" if info.type == "activity" else f"{info.type} {kind} {info.name}"


def _parent_of(info: HookInfo) -> trace.Span:
    """A handler continues its message's trace. A call continues the current span, unless it names another trace."""
    named = trace.get_current_span(_W3C.extract({"traceparent": info.traceparent or ""}, Context()))
    current = trace.get_current_span()
    is_current = named.get_span_context().trace_id in (trace.INVALID_TRACE_ID, current.get_span_context().trace_id)
    return current if info.type == "call" and is_current else named
