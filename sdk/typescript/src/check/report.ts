export interface Finding {
  /** `kind/id`. */
  run: string;
  reason: string;
}

export interface VersionUse {
  workflow: string;
  /** The name of a `w.version` guard. */
  change: string;
  version: number;
  /** The number of open runs that have this version. */
  runs: number;
}

/** The outcome of `checkRuns`. */
export class DeployReport {
  passedCount = 0;
  /** The mistakes for which a worker would refuse the code at its start. */
  refused: string[] = [];
  /** The runs that would stop, at once or when they compensate. */
  readonly stopping: Finding[] = [];
  /** The runs that would go on, although the code differs from their past. They do not fail the check. */
  readonly warnings: Finding[] = [];
  /** The runs that could not be read, or whose workflow the code lacks. */
  readonly unchecked: Finding[] = [];
  versions: VersionUse[] = [];
  /** The reason if the check could not be completed. */
  failure: string | undefined;

  /** True if the code is accepted, all runs were read, and none would stop. */
  get passed(): boolean {
    return this.refused.length + this.stopping.length + this.unchecked.length === 0 && this.failure === undefined;
  }

  /** A line for each finding and each guard, and a summary. */
  get text(): string {
    const lines = [
      ...this.refused,
      ...this.stopping.map(({ run, reason }) => `${run} would stop: ${reason}`),
      ...this.warnings.map(({ run, reason }) => `${run} would go on, but ${reason}`),
      ...this.unchecked.map(({ run, reason }) => `${run} was not checked: ${reason}`),
      ...this.versions.map(
        ({ workflow, change, version, runs }) =>
          `${workflow}: version ${version} of '${change}' is used by ${runs} open ${runs === 1 ? 'run' : 'runs'}`,
      ),
      `${this.passedCount} passed, ${this.stopping.length} would stop, ${this.unchecked.length} not checked`,
      ...(this.failure === undefined ? [] : [`the check has failed: ${this.failure}`]),
    ];
    return printable(lines);
  }
}

/** Joins the lines of a report, without the control characters that names and reasons may contain. */
export function printable(lines: readonly string[]): string {
  return lines.map(line => `${line.replace(/\p{Cc}\s*/gu, ' ')}\n`).join('');
}

/** Joins a reason and its stack trace as the node does. */
export function oneLine(reason: string): string {
  return reason.replaceAll('\n    at ', ' | at ').replace(/\n\s*/g, ' ');
}
