import { types } from 'node:util';
import { checkFunction, checkInteger, checkNoOthers, checkString } from '../arguments.js';
import { bindMethods } from '../bound-methods.js';
import { checkNoDelay, type DelayOptions, delayOf } from '../delay.js';
import { type Duration, dateOf, type Instant, milliseconds, timeLimit } from '../duration.js';
import { addressOf, stub } from '../handles.js';
import { resultJson, toJson } from '../json.js';
import { fromJson } from '../json-text.js';
import { type Kind, type Outgoing, outgoing, type PublishOptions, publication, sender } from '../kind.js';
import type { Output } from '../output.js';
import { Pending } from '../pending.js';
import { currentScope } from '../scope.js';
import { lineOfCaller, type UserFunction, withLine } from '../source-lines.js';
import { type User, userOf } from '../user.js';
import { answerAll } from './answers.js';
import { type Attributes, checkAttributes } from './attributes.js';
import { CleanUp } from './clean-up.js';
import { withRealTime } from './clock.js';
import { Condition } from './condition.js';
import type {
  ActivityOptions,
  AttemptOptions,
  CallStepOptions,
  ChildOptions,
  Deadline,
  StepOptions,
  WorkflowContext,
} from './context.js';
import type { Execution } from './execution.js';
import type { StepSpec } from './history.js';
import { checkReuse } from './id-reuse.js';
import { checkNextInput } from './notes.js';
import type { Signal } from './signal.js';
import { handleAll } from './signal-handler.js';
import { takeArguments } from './step-function.js';
import { checkReconciles, deadlineOf, policyOf } from './step-options.js';
import type { Update } from './update.js';
import { Wait } from './wait.js';

/** The messages that the runs of a workflow accept. */
export interface Accepted {
  readonly signals: readonly Signal[];
  readonly updates: readonly Update[];
}

/** The `w` that a workflow gets. It checks all arguments before it records an entry. */
export class StepRecorder implements WorkflowContext {
  readonly #execution: Execution;
  readonly #accepted: Accepted;
  #cleanUp: CleanUp | undefined;

  constructor(execution: Execution, accepted: Accepted) {
    this.#execution = execution;
    this.#accepted = accepted;
  }

  get id(): string {
    return this.self.slice(this.self.indexOf('/') + 1);
  }

  get self(): string {
    return this.#execution.name;
  }

  get user(): User | undefined {
    return userOf(this.#execution.history[0]!.user);
  }

  get isReplaying(): boolean {
    // The function of a step is not replayed, although a replay may have supplied it.
    return currentScope() === this.#execution && this.#execution.isReplaying;
  }

  log(text: string): void {
    if (!this.isReplaying) withRealTime(() => this.#execution.host.log(`${this.self}: ${text}`));
  }

  step<T>(name: string, ...rest: unknown[]): Wait<T> {
    const args = takeArguments(name, rest);
    const [run, { within, undo, undoPolicy, reconciles, ...policy } = {}] = rest as [UserFunction, StepOptions<never>?];
    const spec = functionSpec('function', name, run, args, policy);
    spec.within = timeLimit(within);
    spec.reconciles = checkReconciles(reconciles, undo);
    const undoSpec = undo && functionSpec('on_failure', name, undo, args, undoPolicy);
    const step = new Wait<T>(this.#execution, spec);
    if (step.number !== 0) this.#execution.functions.set(step.number, { code: run, args });
    if (undo) this.#compensate({ ...undoSpec!, undoes: step.number }, undo);
    return step;
  }

  call<S>(target: Kind | string, idOrType: string | Update, message?: unknown, options?: Deadline): S {
    if (typeof target === 'string') return this.#request('ask', outgoing(target, idOrType, message), options) as S;
    const to = addressOf(target, idOrType as string);
    return stub((type, body, { undo, reconciles, ...deadline }: CallStepOptions<unknown> = {}) => {
      const compensation = undo && undoMessage(to, undo);
      const step = this.#request('ask', outgoing(to, type, body), deadline, {
        reconciles: checkReconciles(reconciles, undo),
      });
      if (compensation) this.#execution.start({ ...messageSpec('on_failure', compensation), undoes: step.number });
      return step;
    });
  }

  activity<T>(target: Kind | string, ...args: unknown[]): Wait<T> {
    const all = typeof target === 'string' ? [target, ...args] : [target.name, 'call', ...args];
    const [name, type, message, { within, ...policy } = {}] = all as [string, string, unknown, ActivityOptions?];
    // A name without a slash would count as a queue, whose consumers get no types.
    const request = { ...outgoing(`${checkString(name, 'the activity')}/`, type, message), to: name };
    return this.#request('call', request, { within }, { policy: policyOf(name, policy) });
  }

  child<T>(workflow: Kind, ...args: unknown[]): Wait<T> {
    // The node completes a name that has no id.
    const hasId = typeof args[0] === 'string' || args.length >= 3;
    const to = hasId ? addressOf(workflow, args[0] as string) : `${workflow.name}/`;
    const [input, { reuse, detached = false, ...deadline } = {}] = args.slice(hasId ? 1 : 0) as [
      unknown,
      ChildOptions?,
    ];
    if (!hasId && reuse !== undefined) throw new TypeError("a child without an id has no option 'reuse'");
    if (typeof detached !== 'boolean') throw new TypeError(`'detached' is '${detached}': use true or false`);
    const fields = { reuse: checkReuse(reuse), detached: detached || undefined };
    return this.#request('child', outgoing(to, 'start', input), deadline, fields);
  }

  signal<T>(signal: Signal, options?: Deadline): Wait<T> {
    return this.#receive('signal', signal, options);
  }

  update<T>(update: Update, options?: Deadline): Wait<T> {
    return this.#receive('update', update, options);
  }

  onUpdate(update: Update, handler: (input: never, user: User | undefined) => unknown): void {
    checkFunction(handler, '`w.onUpdate`');
    answerAll(this.#execution, update.name, () => this.update(update), handler).catch(error =>
      this.#execution.stopAtException(error),
    );
  }

  onSignal(signal: Signal, handler: (value: never, user: User | undefined) => unknown): () => void {
    checkFunction(handler, '`w.onSignal`');
    return handleAll(this.#execution, signal.name, () => this.#receive('signal', signal, undefined, true), handler);
  }

  condition(predicate: () => unknown, { within, ...others }: Deadline = {}): Promise<boolean> {
    checkFunction(predicate, '`w.condition`');
    checkNoOthers(others, '`w.condition`');
    return new Condition(this.#execution, predicate, within === undefined ? undefined : timeToWait(within));
  }

  onCancel(handler: (reason: string) => unknown): () => void {
    checkFunction(handler, '`w.onCancel`');
    this.#cleanUp ??= new CleanUp(this.#execution);
    return this.#cleanUp.add(handler);
  }

  sleep(duration: Duration): Wait<void> {
    return new Wait(this.#execution, { kind: 'sleep', within: timeToWait(duration) });
  }

  sleepUntil(date: Instant): Wait<void> {
    return new Wait(this.#execution, { kind: 'sleep', until: Math.max(dateOf(date), 1) });
  }

  any<F>(steps: object): Promise<F> {
    const entries: [unknown, Wait<unknown>][] = Array.isArray(steps) ? [...steps.entries()] : Object.entries(steps);
    if (entries.length === 0 || !entries.every(([, step]) => step instanceof Wait)) {
      throw new TypeError(
        '`w.any` needs an object or an array of at least one step: use Promise.race for other promises',
      );
    }
    return this.#execution.mayRecord() ? (Wait.any(this.#execution, entries) as Promise<F>) : entries[0]![1].then();
  }

  send<S>(to: Kind | string, idOrType: string | { name: string }, message?: unknown, options?: DelayOptions): S {
    if (typeof to !== 'string') return sender(to, idOrType as string, message, (...args) => this.send(...args));
    this.#execution.start({ ...messageSpec('send', outgoing(to, idOrType, message)), delay: delayOf(options) });
    return undefined as S;
  }

  publish(exchange: string, routingKey: string, message: unknown, options?: PublishOptions): void {
    checkNoDelay(options, 'a publish');
    const { type, body } = publication(exchange, routingKey, message, options?.type);
    this.#execution.start({ kind: 'publish', name: exchange, routingKey, type: type ?? 'message', body });
  }

  write(output: Output, value: unknown): void {
    const body = this.#execution.program.outputs.encode(output, value);
    this.#execution.start({ kind: 'write', name: output.name, body });
  }

  onFailure<S>(target: Kind | string, ...rest: unknown[]): S {
    if (typeof rest[0] === 'function' || Array.isArray(rest[0])) {
      const args = takeArguments(target as string, rest);
      const [run, policy] = rest as [UserFunction, AttemptOptions?];
      return this.#compensate(functionSpec('on_failure', target as string, run, args, policy), run) as S;
    }
    const [what, detail, options] = rest as [string, unknown, unknown];
    if (typeof target !== 'string') return sender(target, what, detail, (...args) => this.onFailure(...args));
    checkNoDelay(options, 'a compensation');
    this.#execution.start(messageSpec('on_failure', outgoing(target, what, detail)));
    return undefined as S;
  }

  run<T>(name: string, make: () => unknown): T {
    const execution = this.#execution;
    checkString(name, 'the name');
    // The code of a run that is over goes on until its next `await`, and needs some value until then.
    if (!execution.mayRecord()) return make() as T;
    const spec: StepSpec = { kind: 'run', name };
    if (!execution.hasRecorded(spec)) spec.body = execution.guard(() => resultJson(make(), `the value of '${name}'`));
    return fromJson((execution.start(spec) ?? spec).body) as T;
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

  time(): Date {
    return new Date(this.now());
  }

  version(change: string, newest: number): number {
    return this.#execution.version(checkString(change, 'the name'), checkInteger(newest, 'the version', 0));
  }

  setAttributes(attributes: Attributes): void {
    checkAttributes(attributes);
    if (this.#execution.mayRecord()) this.#execution.attributes = { ...this.#execution.attributes, ...attributes };
  }

  report(progress: unknown): void {
    if (this.#execution.mayRecord()) this.#execution.progress = toJson(progress, 'the progress');
  }

  continueAsNew(input?: unknown): Promise<never> {
    const execution = this.#execution;
    if (execution.isCleaningUp) execution.stop(withLine('its clean-up code uses `w.continueAsNew`', lineOfCaller()));
    const end = () => {
      const { body } = outgoing(this.self, 'start', input);
      checkNextInput(execution, execution.program.schema, body);
      execution.finish({ verdict: 'continued', body });
    };
    if (execution.mayRecord() && execution.endAfterHandlers('continued', end)) return new Pending<never>().promise;
    // The run is over, so this step is not recorded, and never ends.
    return new Wait(execution, { kind: 'sleep' });
  }

  #receive<T>(
    kind: 'signal' | 'update',
    { name, schema }: Signal | Update,
    options?: Deadline,
    isOfHandler = false,
  ): Wait<T> {
    if (!this.#accepted[`${kind}s`].some(one => one.name === name)) {
      throw new TypeError(
        `the workflow does not accept the ${kind} '${name}': define it before serve(), or list it in '${kind}s'`,
      );
    }
    return new Wait(this.#execution, { kind, name, within: deadlineOf(options) }, schema, isOfHandler);
  }

  #request<T>(kind: string, message: Outgoing, options?: Deadline, fields?: Partial<StepSpec>): Wait<T> {
    return new Wait(this.#execution, { ...messageSpec(kind, message), within: deadlineOf(options), ...fields });
  }

  #compensate(spec: StepSpec, run: UserFunction): void {
    const entry = this.#execution.start(spec);
    if (!entry) return;
    this.#execution.functions.set(entry.step, { code: run, args: spec.args });
    if (types.isGeneratorFunction(run)) {
      const text = 'a compensation is a generator function, so its body would never run. Remove its `*`';
      this.#execution.refuse(text, lineOfCaller());
    }
  }
}

bindMethods(StepRecorder);

/** A computed time until a date may be in the past. */
function timeToWait(duration: Duration): number {
  return milliseconds(typeof duration === 'string' ? duration : Math.max(duration, 0));
}

function messageSpec(kind: string, { to, type, body }: Outgoing): StepSpec {
  return { kind, name: to, type, body };
}

function functionSpec(
  kind: string,
  name: string,
  run: UserFunction,
  args: string | undefined,
  options?: AttemptOptions,
): StepSpec {
  checkFunction(run, `the step '${checkString(name, 'the name of a step')}'`);
  return { kind, name, args, policy: policyOf(name, options) };
}

function undoMessage(to: string, undo: (actor: never) => unknown): Outgoing {
  const messages: Outgoing[] = [];
  undo(stub<never>((type, message) => messages[messages.push(outgoing(to, type, message)) - 1]));
  if (messages.length !== 1)
    throw new TypeError('the undo of a call must make one message, as in `undo: s => s.add(m)`');
  return messages[0]!;
}
