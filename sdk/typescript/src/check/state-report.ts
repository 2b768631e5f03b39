import type { ActorFailure } from '../client/actors.js';
import { printable } from './report.js';

export interface IgnoredField {
  /** A dotted path, such as `address.zip`. */
  field: string;
  /** The number of actors that have it. */
  count: number;
  /** One of them, as `kind/id`. */
  example: string;
}

export interface LostField extends IgnoredField {
  /** The migrations' result lacks a stored value, or has `undefined` for a field that is not stored. */
  cause: 'dropped' | 'undefined';
}

export interface KindReport {
  kind: string;
  /** The number of states that were checked. */
  count: number;
  /** The number of states for which the code has failed. */
  failedCount: number;
  /** The first 1,000 of them. */
  failures: ActorFailure[];
  /** Up to 100 stored fields that the code would never read. */
  ignored: IgnoredField[];
  /** The declared fields that would get their defaults, because the migrations lose them. */
  lost: LostField[];
  /** The stored maps that the code does not declare. `field` is the name of the map. */
  ignoredMaps: IgnoredField[];
  /** The number of actors whose maps are too large for an export, or are not in the file. */
  withoutMapsCount: number;
}

const printedMax = 20;

/** The outcome of `checkActors`. */
export class StateReport {
  readonly kinds: KindReport[] = [];
  /** The first 1,000 actors or lines that could not be read. */
  readonly unchecked: ActorFailure[] = [];
  uncheckedCount = 0;
  /** The number of lines in a file whose kind the code lacks. They do not fail the check. */
  otherCount = 0;
  /** The reason if the user may not export. */
  refusal: string | undefined;
  /** The reason if the check could not be completed for another cause. */
  failure: string | undefined;

  /** True if a state has failed, has an ignored map or field, has a lost field or could not be read, or if the check has failed. */
  get hasFindings(): boolean {
    const inKind = this.kinds.some(
      one => one.failedCount + one.ignored.length + one.lost.length + one.ignoredMaps.length > 0,
    );
    return inKind || this.uncheckedCount > 0 || this.failure !== undefined;
  }

  /** True if all states were read, and the code handles all their fields. */
  get passed(): boolean {
    return !this.hasFindings && this.refusal === undefined;
  }

  /** The first findings, and a summary for each kind. */
  get text(): string {
    return printable([
      ...this.kinds.flatMap(linesOf),
      ...firstLines(this.unchecked, this.uncheckedCount, 'was not checked'),
      ...(this.otherCount === 0 ? [] : [`skipped ${states(this.otherCount)} of kinds that this code does not have`]),
      ...(this.refusal === undefined ? [] : [`states were not checked: ${this.refusal}`]),
      ...(this.failure === undefined ? [] : [`the check of states has failed: ${this.failure}`]),
    ]);
  }
}

function linesOf(report: KindReport): string[] {
  const { kind, count, failedCount, failures, ignored, lost, ignoredMaps, withoutMapsCount } = report;
  const unchecked = withoutMapsCount === 0 ? '' : `, the maps of ${withoutMapsCount} not checked`;
  return [
    ...firstLines(failures, failedCount, 'would fail'),
    ...ignored.map(
      ({ field, count, example }) =>
        `${kind}: the code ignores the field '${field}' of ${states(count)}, such as ${example}: migrate or declare it`,
    ),
    ...lost.map(({ field, cause, count, example }) => {
      const which = `the field '${field}' of ${states(count)}, such as ${example}`;
      return cause === 'dropped'
        ? `${kind}: a migration drops ${which}, so it returns to its default: copy it, or assign the default`
        : `${kind}: a migration gives undefined to ${which}: correct the name that it reads, or assign the default`;
    }),
    ...ignoredMaps.map(
      ({ field, count, example }) =>
        `${kind}: the code ignores the map '${field}' of ${states(count)}, such as ${example}: declare it until turns have moved or cleared its entries`,
    ),
    `${kind}: ${states(count)} checked, ${failedCount} would fail${unchecked}`,
  ];
}

function firstLines(failures: ActorFailure[], count: number, verdict: string): string[] {
  const lines = failures.slice(0, printedMax).map(({ actor, reason }) => `${actor} ${verdict}: ${reason}`);
  return count > lines.length ? [...lines, `and ${count - lines.length} more`] : lines;
}

function states(count: number): string {
  return count === 1 ? '1 state' : `${count} states`;
}
