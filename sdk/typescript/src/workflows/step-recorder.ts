import { checkInteger, checkNoOthers, checkString } from '../arguments.js';
import { type Duration, milliseconds, timeLimit } from '../duration.js';
import { fromJson, messageJson, resultJson, toJson } from '../json.js';
import { addressOf, type Kind, type Outgoing, outgoing, type PublishOptions, publication, stub } from '../kind.js';
import { lineOfCaller, type UserFunction, withLine } from '../source-lines.js';
import type { CallStepOptions, Deadline, RetryPolicy, StepOptions, WorkflowContext } from './context.js';
import type { Execution } from './execution.js';
import { isStartOf, type StepSpec } from './history.js';
import type { Signal } from './signal.js';
import { Wait } from './wait.js';

/** The `w` that a workflow gets. It checks all arguments before it records an entry. */
export class StepRecorder implements WorkflowContext {
  readonly #execution: Execution;
  readonly #signals: readonly Signal[];
  #versions: Map<string, number> | undefined;

  constructor(execution: Execution, signals: readonly Signal[]) {
    this.#execution = execution;
    this.#signals = signals;
  }

  get id(): string {
    return this.self.slice(this.self.indexOf('/') + 1);
  }

  get self(): string {
    return this.#execution.name;
  }

  step<T>(name: string, run: UserFunction, { within, undo, undoPolicy, ...policy }: StepOptions<never> = {}): Wait<T> {
    const spec = { ...functionSpec('function', name, run, policy), within: timeLimit(within) };
    const undoSpec = undo && functionSpec('on_failure', name, undo, undoPolicy);
    const step = new Wait<T>(this.#execution, spec);
    if (step.number !== 0) this.#execution.functions.set(step.number, run);
    if (undo) this.#compensate({ ...undoSpec!, undoes: step.number }, undo);
    return step;
  }

  call<S>(target: Kind | string, idOrType: string, message?: unknown, options?: Deadline): S {
    if (typeof target === 'string') return this.#request('ask', outgoing(target, idOrType, message), options) as S;
    const to = addressOf(target, idOrType);
    return stub((type, body, { undo, ...deadline }: CallStepOptions<unknown> = {}) => {
      const compensation = undo && undoMessage(to, undo);
      const step = this.#request('ask', outgoing(to, type, body), deadline);
      if (compensation) this.#execution.start({ ...messageSpec('on_failure', compensation), undoes: step.number });
      return step;
    });
  }

  activity<T>(name: string, type: string, message?: unknown, options?: Deadline): Wait<T> {
    return this.#request('call', outgoing(name, type, message), options);
  }

  child<T>(workflow: Kind, id: string, ...[input, options]: unknown[]): Wait<T> {
    return this.#request('child', outgoing(addressOf(workflow, id), 'start', input), options as Deadline);
  }

  signal<T>({ name, schema }: Signal, options?: Deadline): Wait<T> {
    if (!this.#signals.some(one => one.name === name)) {
      throw new TypeError(
        `the workflow does not accept the signal '${name}': define it before serve(), or list it in 'signals'`,
      );
    }
    return new Wait(this.#execution, { kind: 'signal', name, within: limitOf(options) }, schema);
  }

  sleep(duration: Duration): Wait<void> {
    // A computed time until a date may be in the past.
    const within = milliseconds(typeof duration === 'string' ? duration : Math.max(duration, 0));
    return new Wait(this.#execution, { kind: 'sleep', within });
  }

  any<F>(steps: object): Promise<F> {
    const entries: [unknown, Wait<unknown>][] = Array.isArray(steps) ? [...steps.entries()] : Object.entries(steps);
    if (entries.length === 0 || !entries.every(([, step]) => step instanceof Wait)) {
      throw new TypeError(
        '`w.any` needs an object or an array of at least one step: use Promise.race for other promises',
      );
    }
    return this.#execution.mayRecord() ? (Wait.any(entries) as Promise<F>) : entries[0]![1].then();
  }

  send<S>(to: Kind | string, idOrType: string | { name: string }, message?: unknown): S {
    return this.#message('send', to, idOrType, message) as S;
  }

  publish(exchange: string, routingKey: string, message: unknown, options?: PublishOptions): void {
    const { type, body } = publication(exchange, routingKey, message, options?.type);
    this.#execution.start({ kind: 'publish', name: exchange, routingKey, type: type ?? 'message', body });
  }

  onFailure<S>(target: Kind | string, what: string | UserFunction, detail?: unknown): S {
    if (typeof what !== 'function') return this.#message('on_failure', target, what, detail) as S;
    return this.#compensate(functionSpec('on_failure', target as string, what, detail as RetryPolicy), what) as S;
  }

  run<T>(name: string, make: () => unknown): T {
    const execution = this.#execution;
    checkString(name, 'the name');
    // The code of a run that is over goes on until its next `await`, and needs some value until then.
    if (!execution.mayRecord()) return make() as T;
    const body = execution.expected ? undefined : execution.guard(() => resultJson(make(), `the value of '${name}'`));
    return fromJson(execution.start({ kind: 'run', name, body })?.body) as T;
  }

  random(): number {
    return this.run('random', this.#execution.host.environment.random);
  }

  uuid(): string {
    return this.run('uuid', this.#execution.host.environment.uuid);
  }

  now(): number {
    return this.#execution.now;
  }

  version(change: string, newest: number): number {
    this.#versions ??= new Map();
    const version = this.#versions.get(change) ?? this.#recordVersion(change, newest);
    this.#versions.set(change, version);
    return version;
  }

  report(progress: unknown): void {
    if (this.#execution.mayRecord()) this.#execution.progress = toJson(progress, 'the progress');
  }

  continueAsNew(input?: unknown): Promise<never> {
    if (this.#execution.mayRecord()) this.#execution.finish({ verdict: 'continued', body: messageJson(input) });
    // The run is over, so this step is not recorded, and never ends.
    return new Wait(this.#execution, { kind: 'sleep' });
  }

  #recordVersion(change: string, newest: number): number {
    const execution = this.#execution;
    const spec = {
      kind: 'version',
      name: checkString(change, 'the name'),
      body: String(checkInteger(newest, 'the version', 0)),
    };
    if (execution.expected && !isStartOf(execution.expected, spec)) return 0;
    const version = Number(execution.start(spec)?.body ?? newest);
    if (version > newest) {
      execution.stop(
        withLine(`its history has version ${version} of '${change}', but the code has only ${newest}`, lineOfCaller()),
      );
    }
    return version;
  }

  #request<T>(kind: string, message: Outgoing, options: Deadline | undefined): Wait<T> {
    return new Wait(this.#execution, { ...messageSpec(kind, message), within: limitOf(options) });
  }

  #message(kind: string, to: Kind | string, idOrType: string | { name: string }, message: unknown): unknown {
    if (typeof to !== 'string')
      return stub((type, body) => this.#message(kind, addressOf(to, idOrType as string), type, body));
    this.#execution.start(messageSpec(kind, outgoing(to, idOrType, message)));
    return undefined;
  }

  #compensate(spec: StepSpec, run: UserFunction): void {
    const entry = this.#execution.start(spec);
    if (entry) this.#execution.functions.set(entry.step, run);
  }
}

function limitOf({ within, ...others }: Deadline = {}): number | undefined {
  checkNoOthers(others, 'this step');
  return timeLimit(within);
}

function messageSpec(kind: string, { to, type, body }: Outgoing): StepSpec {
  return { kind, name: to, type, body };
}

function functionSpec(kind: string, name: string, run: UserFunction, given: RetryPolicy = {}): StepSpec {
  const { attempts, retryMin, retryMax, timeout, ...others } = given;
  checkNoOthers(others, `the step '${checkString(name, 'the name of a step')}'`);
  if (typeof run !== 'function') throw new TypeError(`the step '${name}' needs a function`);
  if ((attempts ?? retryMin ?? retryMax ?? timeout) === undefined) return { kind, name };
  if (attempts !== undefined) checkInteger(attempts, "'attempts'");
  return {
    kind,
    name,
    policy: {
      attempts,
      retryMin: milliseconds(retryMin),
      retryMax: milliseconds(retryMax),
      timeout: timeLimit(timeout),
    },
  };
}

function undoMessage(to: string, undo: (actor: never) => unknown): Outgoing {
  const messages: Outgoing[] = [];
  undo(stub<never>((type, message) => messages[messages.push(outgoing(to, type, message)) - 1]));
  if (messages.length !== 1)
    throw new TypeError('the undo of a call must make one message, as in `undo: s => s.add(m)`');
  return messages[0]!;
}
