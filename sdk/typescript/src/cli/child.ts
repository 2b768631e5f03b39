// A child process that cannot outlive this one, even after kill -9.

import { type ChildProcess, type IOType, spawn } from 'node:child_process';

export const endingSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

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
