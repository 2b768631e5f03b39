import { PosthornError } from '../errors.js';
import { checkNodeVersion } from '../wire/handshake.js';
import type { Item } from '../wire/items.js';
import type { Receiver, Transport } from '../wire/transport.js';
import type { Network } from './network.js';

/** The virtual time before a connection or a call is tried again. */
export const retryDelay = 100;

/** Connects to one simulated node after another. */
export class PipeTransport implements Transport {
  protected hello: Item = { t: 'hello' };
  #receiver: Receiver | undefined;
  #connection: { c: number; node: number } | undefined;
  #isWelcome = false;
  #isClosed = false;

  constructor(protected readonly network: Network) {}

  open(hello: Item, receiver: Receiver): void {
    this.hello = { ...this.hello, ...hello };
    this.#receiver = receiver;
    this.#connect();
  }

  send(item: Item): void {
    if (this.#connection) this.network.simulation.send({ ...item, c: this.#connection.c });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.disconnect();
  }

  /** Moves to another node if it is connected to this one. */
  leave(node: number): void {
    if (this.#connection?.node === node) this.lose('the node is isolated');
  }

  /** Ends the connection, and tells the receiver. */
  lose(reason: string, isFinal = false): void {
    const delay = this.#isWelcome ? 0 : retryDelay;
    this.disconnect();
    this.#receiver?.lost(new PosthornError(isFinal ? 'refused' : 'unavailable', reason), isFinal);
    if (!isFinal) this.network.simulation.clock.after(delay, () => this.#connect());
  }

  protected receive(item: Item): void {
    this.#isWelcome = true;
    this.#receiver?.receive(item);
  }

  protected disconnect(): void {
    this.send({ t: 'close' });
    this.network.connections.delete(this.#connection?.c);
    this.#connection = undefined;
    this.#isWelcome = false;
  }

  #connect(): void {
    if (this.#isClosed) return;
    this.#connection = this.network.nextConnection();
    if (!this.#connection) {
      this.network.onRecovery.add(() => this.#connect());
      return;
    }
    this.network.connections.set(this.#connection.c, given => {
      const item = checkNodeVersion(given);
      if (item.t === 'error') this.lose(String(item.text), !item.retry);
      else this.receive(item);
    });
    this.send({ ...this.hello, ...this.#connection });
  }
}
