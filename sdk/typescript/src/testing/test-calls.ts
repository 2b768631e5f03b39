import { Calls, type ClientOptions, type Deadline, type Nature, type WaitOptions } from '../client/calls.js';
import type { Repetition } from '../client/repeated-calls.js';
import { type Duration, milliseconds } from '../duration.js';
import { handled, PosthornError } from '../errors.js';
import type { Log } from '../log.js';
import { type Item, textAt } from '../wire/items.js';
import type { Network } from './network.js';
import { PipeTransport, retryDelay } from './pipe-transport.js';

/** A message from a queue. */
export interface TakenMessage<Body = unknown> {
  exchange: string;
  routingKey: string;
  type: string;
  headers: Record<string, unknown>;
  body: Body;
}

export class CallTransport extends PipeTransport {
  repeatCalls = () => {};

  /** Without a call token, the connection is that of the test itself. */
  constructor(network: Network, token?: string) {
    super(network);
    if (token !== undefined) this.hello.token = token;
  }

  protected override receive(item: Item): void {
    super.receive(item.headers ? asResult(item) : item);
    if (item.error === 'unavailable') this.network.simulation.clock.after(retryDelay, this.repeatCalls);
  }
}

/** Calls that time out and are repeated in virtual time. */
export class TestCalls extends Calls {
  readonly #timeout: Duration;

  constructor(
    private readonly network: Network,
    readonly pipe: CallTransport,
    { timeout = '60s', hooks, log }: ClientOptions & { log?: Log },
    /** The user of all requests, sends and watches, as the protocol writes it. */
    private readonly user?: string,
  ) {
    super(pipe, { timeout, hooks, log }, network.environment);
    this.#timeout = timeout;
    pipe.repeatCalls = () => this.sweep();
  }

  override make(item: Item, nature: Nature, options: WaitOptions, deadline?: Deadline): Promise<unknown> {
    const { simulation } = this.network;
    if (this.user && (item.do === 'request' || item.do === 'send')) item.user = this.user;
    const timeout = options.timeout ?? this.#timeout;
    const limit = timeout === Number.POSITIVE_INFINITY ? timeout : Math.max(milliseconds(timeout), 1);
    const cancel = simulation.clock.after(limit, this.pipe.repeatCalls);
    const reply = simulation.wait(super.make(item, nature, options, deadline).finally(cancel));
    // A test may advance the time before it awaits the failure of a call.
    return handled(reply.catch(error => this.#explain(error)));
  }

  override poll(item: Item, repetition: Repetition): Promise<Item> {
    const user = item.do === 'watch' ? this.user : undefined;
    const reply = this.network.simulation.wait(super.poll({ ...item, user }, repetition));
    return reply.catch(error => this.#explain(error));
  }

  override get pollTimeout(): number {
    return this.network.simulation.limits.waitMax;
  }

  override pause(time: number, signal?: AbortSignal): Promise<void> {
    const { simulation } = this.network;
    return simulation.wait(simulation.clock.sleep(time, signal), true);
  }

  async #explain(error: unknown): Promise<never> {
    if (!(error instanceof PosthornError) || error.code !== 'timeout') throw error;
    const { problems } = await this.network.report();
    const lines = problems.map(({ kind, path, reason }) => `\n${kind} at ${path}: ${reason}`);
    throw new PosthornError('timeout', error.message + lines.join(''));
  }
}

/** Puts a taken message with its properties into the body of the reply. */
function asResult(reply: Item): Item {
  const { id, exchange, routingKey, type, headers } = reply;
  const body = JSON.parse(textAt(reply, reply.body) || 'null');
  return { t: 'reply', id, body: 0, b: [JSON.stringify({ exchange, routingKey, type, headers, body })] };
}
