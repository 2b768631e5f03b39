import { ActorKind } from './actors/actor-kind.js';
import { type Definition, definition } from './definition.js';
import type { Kind } from './kind.js';
import { ActivityKind } from './workflows/activity-kind.js';
import { WorkflowKind } from './workflows/workflow-kind.js';

export type DefinedKind = ActorKind | WorkflowKind | ActivityKind;

const classes = { actor: ActorKind, workflow: WorkflowKind, activity: ActivityKind };
const adopted = new WeakMap<Kind, DefinedKind>();

/** Returns the kind as this copy of the package defines it. Returns `undefined` for one without code, as from `remote`. */
export function ownKind(kind: Kind): DefinedKind | undefined {
  if (kind instanceof ActorKind || kind instanceof WorkflowKind || kind instanceof ActivityKind) return kind;
  const foreign = kind as (Kind & { [definition]?: Definition; definedAt?: string }) | undefined;
  if (!foreign?.[definition]) return undefined;
  if (!adopted.has(kind)) {
    const [type, first, second] = foreign[definition];
    const own = new classes[type](kind.name, first as never, second as never);
    adopted.set(kind, Object.assign(own, { definedAt: foreign.definedAt }));
  }
  return adopted.get(kind);
}
