import { addressOf } from '../handles.js';
import { outgoing } from '../kind.js';
import { ownKind } from '../own-kind.js';
import { checkReuse, type IdReuse } from '../workflows/id-reuse.js';
import type { Signal } from '../workflows/signal.js';
import type { Update } from '../workflows/update.js';
import { WorkflowKind } from '../workflows/workflow-kind.js';
import type { Workflow } from '../workflows/workflow-types.js';
import type { SendOptions } from './calls.js';
import { type Requests, refuseInvalid } from './requests.js';

export interface StartOptions extends SendOptions {
  /** Applies if the id already has a run. Default: the policy of the workflow. */
  reuse?: IdReuse;
}

export interface Start {
  workflow: Workflow;
  id: string;
  input: unknown;
  message?: { type: Signal | Update; body: unknown };
}

/** Checks both parts of a start against their schemas, and sends them as one request. */
export function requestStart<T>(
  requests: Requests,
  { workflow, id, input, message }: Start,
  { reuse, ...options }: StartOptions = {},
): Promise<T> {
  const to = addressOf(workflow, id);
  const kind = ownKind(workflow);
  const start = outgoing(to, 'start', input);
  const signal = message && outgoing(to, message.type, message.body);
  // The parts are already JSON, and may be large. The node keeps the type trailer after each.
  const fields = [`"input":${start.body}`];
  if (checkReuse(reuse)) fields.push(`"reuse":"${reuse}"`);
  if (signal) fields.push(`"signal":{"type":${JSON.stringify(signal.type)},"body":${signal.body}}`);
  return (
    refuseInvalid(kind instanceof WorkflowKind ? kind.schema : undefined, start, 'input') ??
    (signal && refuseInvalid(message.type.schema, signal, message.type.kind ?? 'signal')) ??
    requests.start(to, fields, options)
  );
}
