import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

const requestStart = 'http.server.request.start';

/** Tracks the requests that the HTTP and HTTPS servers of this process have not answered yet. */
export class OpenRequests {
  /** The last response of each open connection. The responses of a connection end in order. */
  readonly #responses = new Map<Socket, ServerResponse>();

  constructor() {
    subscribe(requestStart, this.#onStart);
  }

  /** Resolves when the requests that are open now have ended, or after the timeout. */
  async ended(timeout: number): Promise<void> {
    const ends = [...this.#responses]
      .filter(([, response]) => !response.writableFinished)
      .map(([socket, response]) => new Promise(resolve => [socket, response].map(one => one.once('close', resolve))));
    let timer: NodeJS.Timeout | undefined;
    const due = new Promise(resolve => {
      timer = setTimeout(resolve, timeout);
    });
    await Promise.race([Promise.all(ends), due]);
    clearTimeout(timer);
  }

  close(): void {
    unsubscribe(requestStart, this.#onStart);
  }

  readonly #onStart = (message: unknown): void => {
    const { response, socket } = message as { response: ServerResponse; socket: Socket };
    if (!this.#responses.has(socket)) socket.once('close', () => this.#responses.delete(socket));
    this.#responses.set(socket, response);
  };
}
