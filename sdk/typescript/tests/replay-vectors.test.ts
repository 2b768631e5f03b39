// Plays the vectors of tests/replay/README.md through a worker.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type Step, signal, type UpdateRequest, update, type WorkflowContext, workflow } from 'posthorn';
import { z } from 'zod';
import { type Plain, ScriptedWorker } from './scripted-node.js';

// biome-ignore lint/suspicious/noExplicitAny: each operation has its own arguments.
type Operation = [string, ...any[]];

interface Release {
  program: Operation[];
  revisions?: Record<string, number>;
  release?: number;
}

interface Vector extends Release {
  name: string;
  format?: string;
  languages?: string[];
  rules?: number;
  oldNode?: boolean;
  history?: Plain[];
  tasks: Plain[];
}

const signals = { a: signal('a', z.number()), b: signal('b', z.number()) };
const change = update('u', z.number()).returns<number>();
const comparedFields = 'e step kind name type body end within due until answers revision'.split(' ');

class Interpreter {
  readonly outputs: number[] = [];
  readonly #started = new Map<string, Step<unknown>>();
  #request: UpdateRequest<number, number> | undefined;

  constructor(private readonly w: WorkflowContext) {}

  async run(program: Operation[]): Promise<void> {
    for (const operation of program) {
      // A needless `await` would change the order of branches.
      const pending = this.#apply(operation);
      if (pending) await pending;
    }
  }

  #apply([verb, ...args]: Operation): Promise<unknown> | undefined {
    const { w, outputs } = this;
    const [first, second] = args;
    if (verb === 'await') return this.#step(first).then(value => this.#take(value));
    if (verb === 'any') return w.any(args.map(one => this.#step(one))).then(({ key }) => outputs.push(Number(key)));
    if (verb === 'race') return this.#race(args.map(one => this.#step(one)));
    if (verb === 'finally') return this.#runAndSend(first, second, args[2]);
    if (verb === 'all') return Promise.all(args.map(branch => this.run(branch)));
    if (verb === 'if') return outputs.at(-1) === first ? this.run(second) : undefined;
    if (verb === 'continue') return w.continueAsNew();
    if (verb === 'start') this.#started.set(first, this.#step(second));
    else if (verb === 'send') w.send(first, 'a', second);
    else if (verb === 'reply') this.#request!.reply(first);
    else if (verb === 'run') outputs.push(w.run(first, () => second as number));
    else if (verb === 'version') outputs.push(w.version(first, second));
    else if (verb === 'now') outputs.push(w.now());
    else if (verb === 'onFailure') w.onFailure(first, [second], () => {});
    else if (verb === 'onCancel') w.onCancel(() => this.run(first));
    else if (verb === 'onUpdate') w.onUpdate(change, () => new Interpreter(w).run(second).then(() => args[2]));
    else throw new Error(verb === 'throw' ? 'a bug' : `unknown operation '${verb}'`);
    return undefined;
  }

  /** The race must get the steps themselves, so their `then` is replaced to learn which one wins. */
  async #race(steps: Step<unknown>[]): Promise<void> {
    let winner: number | undefined;
    for (const [index, step] of steps.entries()) {
      const then = (onValue: (value: unknown) => unknown, onError: unknown) => {
        const onWin = (value: unknown) => {
          winner ??= index;
          return onValue(value);
        };
        return Object.getPrototypeOf(step).then.call(step, onWin, onError);
      };
      Object.assign(step, { then });
    }
    await Promise.race(steps);
    for (const step of steps) Reflect.deleteProperty(step, 'then');
    this.outputs.push(winner!);
  }

  async #runAndSend(program: Operation[], to: string, value: number): Promise<void> {
    try {
      await this.run(program);
    } finally {
      this.w.send(to, 'a', value);
    }
  }

  #step(step: string | Operation): Step<unknown> {
    if (typeof step === 'string') return this.#started.get(step)!;
    const [kind, first, second] = step;
    if (kind === 'sleep') return this.w.sleep(first);
    if (kind === 'until') return this.w.sleepUntil(first);
    if (kind === 'signal') return this.w.signal(signals[first as 'a' | 'b'], { within: second });
    if (kind === 'update') return this.w.update(change);
    if (kind === 'function') return this.w.step(first, [second], () => {});
    assert.equal(kind, 'call');
    return this.w.activity(first, 'a', second);
  }

  #take(value: unknown): void {
    if (typeof value === 'object') this.#request = value as UpdateRequest<number, number>;
    this.outputs.push(typeof value === 'object' ? this.#request!.input : ((value as number | undefined) ?? 0));
  }
}

function workerOf({ program, revisions }: Release, release: number): ScriptedWorker {
  const kind = workflow('flow', { revisions }, async w => {
    const interpreter = new Interpreter(w);
    await interpreter.run(program);
    return interpreter.outputs;
  });
  return new ScriptedWorker(kind, { release: String(release) });
}

function compared(entry: Plain): Plain {
  const fields = comparedFields.filter(name => entry[name] !== undefined);
  return Object.fromEntries(fields.map(name => [name, entry[name]]));
}

function check(result: Plain, task: Plain, known: number): void {
  const { verdict, reason = '', body, matched = known, since, notes = [] } = result;
  assert.equal(verdict, task.verdict, reason);
  assert.deepEqual(result.entries.map(compared), task.entries);
  assert.ok(reason.includes(task.reason ?? ''), reason);
  assert.deepEqual([matched, since], [task.matched ?? known, task.event?.since]);
  if (verdict === 'done') assert.deepEqual(body, task.body);
  const sharedFields = ({ step, body: { exact, ...body } }: Plain) => ({ step, body });
  if (task.notes) assert.deepEqual(notes.map(sharedFields), task.notes);
}

/** Appends the event and the result, as the node does. */
function record(history: Plain[], event: Plain | undefined, result: Plain, isOldNode: boolean): void {
  if (event) history.push({ ...event });
  for (const entry of result.entries) {
    const dropped = isOldNode ? { due: undefined, digest: undefined, release: undefined, revision: undefined } : {};
    history.push({ ...entry, ...dropped, body: ['run', 'version'].includes(entry.kind) ? entry.body : undefined });
  }
  for (const { step, body } of isOldNode ? [] : (result.notes ?? []))
    history.find(entry => (step === 0 ? entry.e === 'begun' : entry.e === 'ended' && entry.step === step))!.note = body;
}

async function play(vector: Vector, alwaysReplays: boolean): Promise<void> {
  const { oldNode = false } = vector;
  const history: Plain[] = structuredClone(vector.history ?? [{ e: 'begun', at: 1000 }]);
  history[0]!.body = {};
  for (const entry of history) entry.release &&= workerOf(vector, entry.release).worker.service.releaseHash;
  let worker = workerOf(vector, vector.release ?? 1);
  let previous: string | undefined;
  for (const task of vector.tasks) {
    const { deploy, event } = task;
    if (deploy) worker = workerOf(deploy, deploy.release ?? 2);
    const now = task.now ?? (event ?? history.findLast(entry => entry.at)).at;
    const source = alwaysReplays || deploy || !previous ? { history } : { previous };
    const [result] = await worker.task({ do: 'run', now, event, rules: vector.rules, ...source });
    check(result!, task, history.length + (event ? 1 : 0));
    record(history, event, result!, oldNode);
    previous = result!.grant;
  }
}

const folder = new URL('../../../tests/replay/', import.meta.url);
const vectors = readdirSync(folder)
  .filter(file => file.endsWith('.json'))
  .flatMap((file): Vector[] => JSON.parse(readFileSync(new URL(file, folder), 'utf8')))
  .filter(({ format = 'json', languages }) => format === 'json' && (languages?.includes('typescript') ?? true));

for (const vector of vectors) {
  test(vector.name, async () => {
    await play(vector, false);
    await play(vector, true);
  });
}

test('a wrong vector fails', async () => {
  const right = vectors.find(({ name }) => name === 'another name stops a replay')!;
  const mistakes = [
    { verdict: 'waiting' },
    { matched: 1 },
    { reason: 'other' },
    { entries: [{ e: 'ended', step: 1 }] },
  ];
  for (const mistake of mistakes)
    await assert.rejects(play({ ...right, tasks: [{ ...right.tasks[0], ...mistake }] }, false), assert.AssertionError);
});
