import type { Duration } from '../duration.js';
import type { Kind, KindOptions } from '../kind.js';
import type { Output } from '../output.js';
import type { ListFunctions } from './lists.js';
import type { Answer, Turn } from './turn.js';

/** A kind of durable actors. Each id has its own state, and handles one message at a time. */
export interface Actor<
  Messages = unknown,
  Queries = unknown,
  Index extends string = string,
  Rows = Record<string, unknown>,
> extends Kind<Messages, Queries, Index, Rows> {}

export interface ActorOptions extends KindOptions {
  /** A message whose handler throws is dead-lettered after this many attempts. Default: 101. */
  attempts?: number;
  /** The delay after the first failure. It doubles with each further one. Default: 5 ms. */
  retryMin?: Duration;
  /** The longest delay. Default: 10 minutes. */
  retryMax?: Duration;
  /** Makes all later messages wait for one that has failed. By default, only those of its sender do. */
  strictOrder?: boolean;
  /** An actor is erased after this long without a turn. Default: never. */
  forgetAfter?: Duration;
  /** The most messages that one actor may stash. Default: 1,000. */
  stashMax?: number;
  /** The exchange or queue that gets each new state. */
  changes?: string;
  /** A forgotten actor sends an empty body to `changes`, which is a tombstone in a Kafka topic. */
  changesTombstones?: boolean;
}

/** Turns published messages into turns of the handler `message`. */
export type Subscription<Message = string> =
  | {
      exchange: string;
      /** A binding key, in which the word `{id}` stands for the actor's id. */
      pattern: string;
      message: Message;
    }
  | {
      /** A Kafka topic. The key of a record is the actor's id. */
      topic: string;
      message: Message;
    };

// biome-ignore lint/suspicious/noExplicitAny: the user's annotation gives this parameter its type.
type Annotated = any;

export interface ActorDefinition<
  State,
  Maps,
  Schemas,
  Replies extends string,
  Index extends string,
  On,
  Queries,
  Lists = ListFunctions<State>,
> extends ActorOptions {
  /** The state of a new actor. It also supplies the top-level fields that a stored state has never had. */
  state?: State;
  /** The schema version of the state. Raise it when the state's meaning changes. Default: 0. */
  version?: number;
  /** For each version, the function that makes its state from that of the version before. */
  migrations?: Record<number, (old: Annotated) => object>;
  /** Collections that are stored entry by entry, such as `{ orders: map<Order>() }`. */
  maps?: Maps;
  /** Validators by the name of a message or query. An invalid message is rejected before its handler runs. */
  schemas?: Schemas;
  /** The handlers of messages. A handler's result is its reply. */
  on: On;
  /** Handlers that only read. Each gets the state, the message and a `View`. */
  queries?: Queries;
  /** The handlers for the outcomes of `turn.ask`. Clients cannot call them. */
  replies?: Record<Replies, NoInfer<(turn: Turn<State, Maps, Replies>, answer: Answer<Annotated>) => void>>;
  /** Values by which `find` searches the actors. An actor without a value is not in the index. */
  indexes?: Record<Index, (state: NoInfer<State>) => string | null | undefined>;
  /** Sorted lists, which `client.list` reads page by page. Each function returns `{ value, sort, row }` or nothing. */
  lists?: Lists;
  /** The logs to which `turn.write` may append. */
  outputs?: readonly Output[];
  subscriptions?: readonly Subscription<NoInfer<keyof On>>[];
}
