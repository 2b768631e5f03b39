// The command line of `posthorn dev`.

import { statSync } from 'node:fs';
import { parseArgs } from 'node:util';

export const devUsage = `Run a node, its dashboard and a worker. The worker restarts when a file changes.
Usage: posthorn dev [OPTIONS] [FILE] [-- OPTIONS OF posthornd]

  FILE                     The program that calls serve() (app.ts)
  --port N                 Port for workers, clients and AMQP (5672)
  --http-port N            Port of the dashboard and the HTTP API (15672)
  --data-dir DIR           Data directory; delete it to start anew (.posthorn)
  --inspect                Let a debugger attach to the worker`;

export class UsageError extends Error {}

export interface DevOptions {
  file: string;
  port: number;
  httpPort: number;
  dataDir: string;
  inspect: boolean;
  nodeOptions: string[];
}

const options = {
  port: { type: 'string', default: '5672' },
  'http-port': { type: 'string', default: '15672' },
  'data-dir': { type: 'string', default: '.posthorn' },
  inspect: { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h' },
} as const;

function parsed(args: string[]) {
  try {
    return parseArgs({ args, options, allowPositionals: true });
  } catch (error) {
    throw new UsageError(`${(error as Error).message.split('. ')[0]}: see \`posthorn dev --help\``);
  }
}

function portOf(option: string, text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= 65535) return Number(text);
  throw new UsageError(`${option} must be a number from 1 to 65535, not '${text}'`);
}

/** Returns null if the user asks for help. */
export function devOptions(words: string[]): DevOptions | null {
  const end = words.includes('--') ? words.indexOf('--') : words.length;
  const { values, positionals } = parsed(words.slice(0, end));
  if (values.help) return null;
  const [file = 'app.ts', second] = positionals;
  if (second !== undefined) throw new UsageError(`dev runs one file, but got '${file}' and '${second}'`);
  if (!statSync(file, { throwIfNoEntry: false })?.isFile())
    throw new UsageError(`there is no file '${file}': name your program, or run \`posthorn new --lang ts DIR\``);
  return {
    file,
    port: portOf('--port', values.port),
    httpPort: portOf('--http-port', values['http-port']),
    dataDir: values['data-dir'],
    inspect: values.inspect,
    nodeOptions: words.slice(end + 1),
  };
}
