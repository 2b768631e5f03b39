// The entry `posthorn/opentelemetry`. It is the only file that needs the package `@opentelemetry/api`.

import {
  type Context,
  context,
  isSpanContextValid,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  type TracerProvider,
  trace,
} from '@opentelemetry/api';
import { checkNoOthers } from './arguments.js';
import { DetailedError } from './errors.js';
import type { Hook, HookInfo } from './hooks.js';

export interface OpenTelemetryOptions {
  /** Default: the global one. */
  tracerProvider?: TracerProvider;
}

/**
 * Returns a hook that gives each call, turn, query, step and activity a span, and passes the trace on.
 * Workflow code gets no span, because each replay would repeat it.
 *
 * @example
 * const app = await serve('shop', [stock, order], { hooks: [openTelemetry()] });
 */
export function openTelemetry({ tracerProvider, ...others }: OpenTelemetryOptions = {}): Hook {
  checkNoOthers(others, 'openTelemetry');
  const tracer = (tracerProvider ?? trace).getTracer('posthorn');
  return async (info, next) => {
    const parent = parentOf(info);
    if (info.type === 'workflow') return context.with(parent, next);
    const kind = info.type === 'call' ? SpanKind.CLIENT : SpanKind.CONSUMER;
    const attributes = { 'posthorn.actor': info.actor, 'posthorn.name': info.name, 'posthorn.attempts': info.attempts };
    const span = tracer.startSpan(spanNameOf(info), { kind, attributes }, parent);
    if (info.type === 'call' && isSpanContextValid(span.spanContext())) info.traceparent = format(span.spanContext());
    try {
      return await context.with(trace.setSpan(parent, span), next);
    } catch (error) {
      recordFailure(span, error);
      throw error;
    } finally {
      span.end();
    }
  };
}

/** The name contains no id and no routing key, so that there are few different ones. */
function spanNameOf({ type, actor, name }: HookInfo): string {
  if (type === 'activity') return `activity ${name}`;
  return actor.includes('/') ? `${type} ${actor.split('/', 1)[0]}.${name}` : `${type} ${actor}`;
}

function parentOf({ type, traceparent }: HookInfo): Context {
  const active = context.active();
  const given = parse(traceparent);
  // A handler must not continue a span that was active at the call of `serve`.
  if (!given) return type === 'call' ? active : trace.deleteSpan(active);
  // A query inside a turn has the turn's `traceparent`, but the active span is closer.
  const isInside = type === 'call' && trace.getSpanContext(active)?.traceId === given.traceId;
  return isInside ? active : trace.setSpanContext(active, given);
}

function parse(traceparent = ''): SpanContext | undefined {
  const [, traceId = '', spanId = '', flags = ''] =
    /^[\da-f]{2}-(\w{32})-(\w{16})-([\da-f]{2})/.exec(traceparent) ?? [];
  const parsed = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  return isSpanContextValid(parsed) ? parsed : undefined;
}

function format({ traceId, spanId, traceFlags }: SpanContext): string {
  return `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, '0')}`;
}

function recordFailure(span: Span, error: unknown): void {
  const exception = error instanceof Error ? error : new Error(String(error));
  const code = error instanceof DetailedError ? error.detail?.code : undefined;
  span.recordException(exception);
  span.setAttribute('error.type', code ?? exception.name);
  span.setStatus({ code: SpanStatusCode.ERROR, message: exception.message });
}
