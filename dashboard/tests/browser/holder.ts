// A consumer that takes as many messages as its prefetch allows, and answers none. It speaks just enough AMQP 0-9-1 for that.

import { connect } from 'node:net';
import { until } from './node';

const u16 = (n: number) => Buffer.from([n >> 8, n & 255]);
const u32 = (n: number) => Buffer.concat([u16(n >>> 16), u16(n & 65535)]);
const short = (text: string) => Buffer.concat([Buffer.from([Buffer.byteLength(text)]), Buffer.from(text)]);
const long = (octets: Buffer) => Buffer.concat([u32(octets.length), octets]);
const table = (texts: Record<string, string>) =>
  long(
    Buffer.concat(
      Object.entries(texts).flatMap(([name, text]) => [short(name), Buffer.from('S'), long(Buffer.from(text))]),
    ),
  );
const noFlags = Buffer.from([0]);

export interface Holder {
  /** The node has sent this text somewhere. */
  hasHeard(text: string): boolean;
  end(): void;
}

/** The client and its consumer both have this name. */
export async function hold(port: number, name: string, queue: string, prefetch: number, args = {}): Promise<Holder> {
  const socket = connect(port, '127.0.0.1');
  let heard = Buffer.alloc(0);
  socket.on('data', more => {
    heard = Buffer.concat([heard, more]);
  });
  socket.on('error', () => socket.destroy());
  const send = (channel: number, kind: number, method: number, ...fields: Buffer[]) =>
    socket.write(
      Buffer.concat([
        Buffer.from([1]),
        u16(channel),
        long(Buffer.concat([u16(kind), u16(method), ...fields])),
        Buffer.from([0xce]),
      ]),
    );
  const answer = (kind: number, method: number) =>
    until(async () => heard.includes(Buffer.concat([u16(kind), u16(method)])));

  socket.write('AMQP\0\0\x09\x01');
  await answer(10, 10); // connection.start
  send(
    0,
    10,
    11,
    table({ connection_name: name }),
    short('PLAIN'),
    long(Buffer.from('\0guest\0guest')),
    short('en_US'),
  );
  await answer(10, 30); // connection.tune
  send(0, 10, 31, u16(1), u32(131_072), u16(0));
  send(0, 10, 40, short('/'), short(''), noFlags);
  await answer(10, 41); // connection.open-ok
  send(1, 20, 10, short(''));
  send(1, 60, 10, u32(0), u16(prefetch), noFlags);
  send(1, 60, 20, u16(0), short(queue), short(name), noFlags, table(args));
  await answer(60, 21); // basic.consume-ok
  return { hasHeard: text => heard.includes(text), end: () => socket.destroy() };
}
