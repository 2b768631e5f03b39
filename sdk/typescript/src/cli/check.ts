// `posthorn check` runs the user's program up to its call of `serve`.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type CheckRequest, checkExitCodes, checkVariable } from '../check/checked-program.js';
import { onEndingSignal } from './child.js';
import { UsageError } from './dev-options.js';

const usage = `List the runs that a deploy of this code would stop, and the stored states that
it would fail on or partly ignore. No step and no handler runs.
Usage: posthorn check [OPTIONS] [FILE]

  FILE                     The program that calls serve() (app.ts)
  --url URL                Check the runs and states of this node, not the program's
  --runs EXPORT            Check a file of \`workflows export\`, or - for stdin
  --states EXPORT          Check a file of \`actors export\`, or - for stdin
  --no-states              Check only the runs

The check also fails for code that a worker would refuse at its start.`;

const options = {
  url: { type: 'string' },
  runs: { type: 'string' },
  states: { type: 'string' },
  'no-states': { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const;

function parsed(args: string[]) {
  try {
    return parseArgs({ args, options, allowPositionals: true });
  } catch (error) {
    throw new UsageError(`${(error as Error).message.split('. ')[0]}: see \`posthorn check --help\``);
  }
}

/** Returns undefined if the package is not installed there, as for a bundled program. */
function packageFor(importer: string): string | undefined {
  try {
    return createRequire(importer).resolve('posthorn/package.json');
  } catch {
    return undefined;
  }
}

async function runProgram(file: string, request: CheckRequest): Promise<number> {
  const used = packageFor(resolve(file));
  // The `serve` of another version may not understand the request, and would then deploy the code.
  if (used && used !== packageFor(import.meta.url))
    throw new Error(
      `'${file}' imports another copy of this package: run \`node_modules/.bin/posthorn check\` in its project`,
    );
  const child = spawn(process.execPath, ['--import', new URL('./register.js', import.meta.url).href, resolve(file)], {
    stdio: 'inherit',
    env: { ...process.env, [checkVariable]: JSON.stringify(request) },
  });
  onEndingSignal(signal => child.kill(signal));
  await once(child, 'exit');
  if (child.exitCode === checkExitCodes.passed) return 0;
  if (child.exitCode === checkExitCodes.failed) return 1;
  throw new Error(
    `'${file}' ended ${child.exitCode === 0 ? 'without a call of serve()' : 'before the check was complete'}`,
  );
}

export async function check(words: string[]): Promise<number> {
  const { values, positionals } = parsed(words);
  if (values.help) {
    console.log(usage);
    return 0;
  }
  const [file = 'app.ts', second] = positionals;
  if (second !== undefined) throw new UsageError(`check runs one file, but got '${file}' and '${second}'`);
  if (values.url !== undefined && values.runs !== undefined) throw new UsageError('give either --url or --runs');
  if (values.url !== undefined && values.states !== undefined) throw new UsageError('give either --url or --states');
  const skipsStates = values['no-states'];
  if (skipsStates && values.states !== undefined) throw new UsageError('give either --states or --no-states');
  if (values.runs === '-' && values.states === '-') throw new UsageError('only one of --runs and --states can be -');
  if (!statSync(file, { throwIfNoEntry: false })?.isFile())
    throw new UsageError(`there is no file '${file}': name your program`);
  return runProgram(file, { file: values.runs, states: values.states, skipsStates, url: values.url });
}
