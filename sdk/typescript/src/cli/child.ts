// A child process that cannot outlive this one, even after kill -9.

import { type ChildProcess, type IOType, spawn } from 'node:child_process';

const parent = process.ppid;

/** Calls `end` when this process is asked to end. */
export function onEndingSignal(end: (signal: NodeJS.Signals) => void): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, end);
  // npm passes its signals to a shell, which ends without passing them on.
  if (!process.env.npm_lifecycle_event) return;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    end('SIGTERM');
  }, 200).unref();
}

// The shell becomes the program. Its subshell kills the process group when the input pipe closes,
// which happens when the program or this process ends.
const guard = 'exec 9<&0 </dev/null; (read -r _ <&9; kill -KILL 0) & exec "$@" 9<&-';

export class Child {
  readonly process: ChildProcess;
  /** Says how the process has ended. */
  readonly ended: Promise<string>;
  hasEnded = false;

  /** `outputs` are the file descriptors from 1 on. */
  constructor(command: string[], outputs: IOType[], env = process.env) {
    this.process = spawn('/bin/sh', ['-c', guard, 'sh', ...command], {
      detached: true,
      env,
      stdio: ['pipe', ...outputs],
    });
    this.ended = new Promise<string>(resolve => {
      this.process.on('error', error => resolve(error.message));
      this.process.on('exit', (code, signal) => resolve(signal ?? `exit code ${code}`));
    }).finally(() => {
      this.hasEnded = true;
    });
  }

  async stop(killAfter: number): Promise<void> {
    const timer = setTimeout(() => this.process.kill('SIGKILL'), killAfter);
    this.process.kill('SIGTERM');
    await this.ended;
    clearTimeout(timer);
  }
}
