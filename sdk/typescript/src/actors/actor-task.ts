import { isInvalidValue, repairable } from '../invalid-values.js';
import { toJson } from '../json.js';
import { fromExactJson, isPlainJson } from '../json-text.js';
import { runInScope } from '../scope.js';
import { describeError, lineOfFunction, withLine } from '../source-lines.js';
import { Bodies, type MessageFields, type TurnsItem, textAt } from '../wire/items.js';
import { resultOfError } from '../worker/failures.js';
import type { Task } from '../worker/task.js';
import type { ActorKind, Handler } from './actor-kind.js';
import { ignoredMax } from './declared-fields.js';
import { handlerOfAsk, inputOf } from './messages.js';
import { OpenWork } from './open-work.js';
import { TurnRecorder } from './turn-recorder.js';

const lossTexts = { dropped: 'a migration drops it', undefined: 'a migration makes it undefined' };

const unawaitedRead =
  'the handler has returned before a read of a map or `turn.key()` has ended, so the code after it never runs: await it';

/** Runs a task of the sort `turns`, `query` or `index`. */
export class ActorTask {
  // The state after the last successful turn. Each turn parses it anew, so that a rejected one leaves no trace.
  #state: string | undefined;
  #version: number;
  readonly #messages: MessageFields[];
  readonly #arrivedAt: number;

  constructor(
    private readonly kind: ActorKind,
    private readonly task: Task<TurnsItem>,
  ) {
    this.#state = textAt(task.item, task.item.state) || undefined;
    this.#version = task.item.version ?? 0;
    this.#messages = task.item.messages ?? [];
    this.#arrivedAt = task.host.environment.now();
  }

  /** Handlers that do not await all run before this returns. */
  async run(): Promise<void> {
    const { kind, task } = this;
    if (task.item.do === 'index') return task.item.check ? this.#check() : this.#refresh();
    for (let at = 0; at < this.#messages.length && !task.isAborted && !task.hasEnded; at++) {
      const message = this.#messages[at]!;
      let handler: Handler | undefined;
      let turn: TurnRecorder | undefined;
      let work: OpenWork | undefined;
      let onLoss: ((text: string) => void) | undefined;
      try {
        const query = message.answers === undefined ? kind.queries.get(message.type) : undefined;
        handler = query ?? this.#handlerOf(message);
        let input = inputOf(task.item, message, handler, 'message');
        if (input instanceof Promise) input = await input;
        const { state, cleared } = kind.state.parse(this.#state, this.#version);
        turn = new TurnRecorder(kind, task, at, query ? 'query' : 'turn', state, this.#timeOfTurn(at));
        if (!query && handler.allowance.take(task.item.now, task.host.isInProduction))
          work = new OpenWork(turn, handler.allowance);
        let result = this.#runHandler(message, handler, turn, input, work);
        if (isThenable(result)) result = await result;
        if (task.waitsForNode) throw new TypeError(unawaitedRead);
        if (work?.waits.size) await work.check(kind.timeout);
        if (task.isAborted) return;
        this.#succeed(turn, result, cleared);
        if (work) onLoss = this.#logAt(handler);
      } catch (error) {
        if (!task.isAborted) this.#fail(at, error, handler, turn);
      } finally {
        if (turn) turn.isOpen = false;
        void work?.end(onLoss);
      }
    }
  }

  #logAt({ code }: Handler): (text: string) => void {
    return text => this.task.log(withLine(text, lineOfFunction(code)));
  }

  #runHandler(
    { type, answers }: MessageFields,
    handler: Handler,
    turn: TurnRecorder,
    input: unknown,
    work?: OpenWork,
  ): unknown {
    const { hooks, isolate } = this.task.host;
    const call = () => invoke(handler, turn, input);
    const code = work ? () => work.run(call) : call;
    if (!hooks) return isolate(code);
    const { of, self, attempts, traceparent } = turn;
    const name = answers === undefined ? type : handlerOfAsk(answers);
    const info = { type: of, actor: self, name, message: input, attempts, isReplay: false, traceparent };
    return isolate(() => hooks.around(info, code));
  }

  /** The earlier turns of a batch take time. */
  #timeOfTurn(at: number): number {
    const { item, host } = this.task;
    if (at === 0 || !host.environment.isRealTime) return item.now;
    return item.now + Math.floor(host.environment.now() - this.#arrivedAt);
  }

  #handlerOf({ type, answers }: MessageFields): Handler {
    const name = answers === undefined ? type : handlerOfAsk(answers);
    const handler = (answers === undefined ? this.kind.messages : this.kind.replies).get(name);
    if (!handler) throw new Error(`the kind '${this.kind.name}' has no handler '${name}' in this release`);
    return handler;
  }

  #succeed(turn: TurnRecorder, result: unknown, cleared: readonly string[]): void {
    const { at, bodies } = turn;
    const reply = bodies.add(turn.replyOf(result), 'the result');
    const end = at === this.#messages.length - 1 || turn.has('unstash') || turn.has('forget');
    if (turn.of === 'query') {
      this.task.result({ at, verdict: 'done', reply, readsUser: turn.hasReadUser || undefined, b: bodies.all }, end);
      return;
    }
    const json = this.kind.state.stringify(turn.state, cleared);
    turn.finish();
    this.#sendState(at, json, bodies, end, reply, turn.effects);
  }

  #refresh(): void {
    const format = this.kind.state;
    try {
      const isCurrent = this.#state === undefined || this.#version === format.version;
      const parsed = isCurrent ? undefined : format.parse(this.#state, this.#version);
      const state = parsed ? format.stringify(parsed.state, parsed.cleared) : this.#state;
      this.#sendState(0, state, new Bodies(this.task.bodyMax), true);
    } catch (error) {
      this.#fail(0, error);
    }
  }

  /** A bad candidate is not logged, because the importer gets the reason. */
  #check(): void {
    const { kind, task } = this;
    try {
      const text = this.#state ?? '';
      // A turn does not look for long integers in its state, so the import writes them as bigints.
      const given = isPlainJson(text) ? text : toJson(fromExactJson(text), 'the state', { isStored: true });
      const { json, indexes, lost, ignored: unread } = kind.check(given, this.#version);
      // The node prints these texts, and lets the importer allow them.
      const ignored = [...lost.map(({ field, cause }) => `${field} (${lossTexts[cause]})`), ...unread].slice(
        0,
        ignoredMax,
      );
      const bodies = new Bodies(task.bodyMax);
      const state = bodies.add(json, 'the state');
      const { version } = kind.state;
      task.result({ at: 0, verdict: 'done', checked: true, state, version, indexes, ignored, b: bodies.all });
    } catch (error) {
      task.result({ at: 0, verdict: 'failed', reason: describeError(error) });
    }
  }

  #sendState(
    at: number,
    json: string | undefined,
    bodies: Bodies,
    end: boolean,
    reply?: number,
    effects?: object[],
  ): void {
    const { version } = this.kind.state;
    const state = json === this.#state && version === this.#version ? undefined : bodies.add(json, 'the state');
    const indexes = this.#indexValues(json);
    this.task.result({ at, verdict: 'done', state, version, reply, indexes, effects, b: bodies.all }, end);
    this.#state = json;
    this.#version = version;
  }

  #indexValues(json: string | undefined): Record<string, string | null> | undefined {
    try {
      return this.kind.indexValues(json);
    } catch (error) {
      // If a new release does not accept the stored state, the message is not to blame, and another release may help.
      throw json === this.#state ? repairable(error) : error;
    }
  }

  #fail(at: number, error: unknown, handler?: Handler, turn?: TurnRecorder): void {
    let result = resultOfError(this.task, `'${this.#messages[at]?.type ?? 'index'}'`, error, handler?.code);
    if (turn?.of === 'turn' && isInvalidValue(error)) result = { verdict: 'rejected', reason: error.message };
    const readsUser = (turn?.of === 'query' && turn.hasReadUser) || undefined;
    this.task.result({ at, ...result, readsUser }, result.verdict === 'failed' || at >= this.#messages.length - 1);
  }
}

function invoke(handler: Handler, turn: TurnRecorder, input: unknown): unknown {
  const { code, owner, awaits } = handler;
  const result = runInScope(turn, awaits, () =>
    turn.of === 'query' ? code.call(owner, turn.state, input, turn) : code.call(owner, turn, input),
  );
  handler.awaits ||= isThenable(result);
  return result;
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function';
}
