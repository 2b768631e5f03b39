import type { InputOf, OutputOf, Schema } from '../schema.js';
import { ActorKind } from './actor-kind.js';
import type { Actor, ActorDefinition } from './actor-types.js';
import type { ListFunctions, RowsOf } from './lists.js';
import type { MapOf } from './maps.js';
import type { Deferred, Turn, View } from './turn.js';

type None = Record<never, never>;

type Handlers<First, Schemas, Rest extends unknown[] = []> = {
  [K in keyof Schemas]?: (first: First, message: OutputOf<Schemas[K]>, ...rest: Rest) => void;
} & Record<string, (first: First, message: never, ...rest: Rest) => void>;

type Reply<R> = R extends Deferred<infer Later> ? Later : R;

/** The handlers as their callers see them. */
type Signatures<H, Schemas> = {
  [K in keyof H]: H[K] extends (first: never, message: infer M, view: never) => infer R
    ? (
        message: K extends keyof Schemas ? InputOf<Schemas[K]> : [M] extends [never] ? unknown : M,
      ) => unknown extends R ? R : Reply<Awaited<R>>
    : never;
} & {};

/**
 * Defines a kind of durable actors. A turn's state, reply and messages are committed together.
 *
 * @example
 * const counter = actor('counter', {
 *   state: { count: 0 },
 *   on: { add: (turn, m: { by: number }) => (turn.state.count += m.by) },
 *   queries: { count: state => state.count },
 * });
 */
export function actor<
  State extends object,
  Maps extends Record<keyof Maps, MapOf<unknown>>,
  Schemas extends Record<keyof Schemas, Schema>,
  Replies extends string,
  Index extends string,
  On extends Handlers<Turn<State, Maps, Replies>, Schemas>,
  Queries extends Handlers<Readonly<State>, Schemas, [view: View<Maps>]>,
  Lists extends ListFunctions<State> = ListFunctions<State>,
>(
  name: string,
  definition: ActorDefinition<State, Maps, Schemas, Replies, Index, On, Queries, Lists>,
): Actor<
  Signatures<On, Schemas>,
  string extends keyof Queries ? None : Signatures<Queries, Schemas>,
  string extends Index ? never : Index,
  string extends keyof Lists ? None : RowsOf<Lists>
> {
  return new ActorKind(name, definition as never);
}
