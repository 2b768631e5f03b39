// Reads the input, signals and updates of a run. A note records each first reading, so that a replay can repeat it.

import { Rejection } from '../errors.js';
import { encodeJson, fromExactJson, fromJson, isPlainJson, missingJson } from '../json-text.js';
import { isMissing, missingValue, type Reader, standsForMissing } from '../missing-message.js';
import { lackingFields, type Schema, trySchema, validateNow } from '../schema.js';
import { lineOfCaller, withLine } from '../source-lines.js';
import { withoutTrailer } from '../type-trailer.js';
import type { Execution } from './execution.js';
import { comparableJson, compare, type Difference, fill, omit, restore } from './fields.js';
import type { Entry } from './history.js';

/** docs/internals/worker-protocol.md specifies the first three fields. */
interface Note {
  as: 'taken' | 'skipped' | 'refused';
  value?: unknown;
  ignored?: string[];
  /** The paths that a later schema has added to `value`. The code may lack them again after a rollback. */
  added?: string[];
  /** The schema does not accept its own defaults as input, as with a `Date` or a transform. */
  derived?: true;
  /** The value has a cycle or is too large, so a replay cannot compare it. */
  opaque?: true;
  /** The sender has left the message out, and the code has got `undefined`. */
  absent?: true;
  /** The code has got the body's dates, bytes and big integers. Version 0.5.0 has read it as plain JSON. */
  exact?: true;
}

export type Reading = { value: unknown; error?: undefined } | { error: Error };

interface Candidate extends Difference {
  readonly value: unknown;
  /** The fields that the code gets now, although it ignored them at first. */
  readonly gained: string[];
}

const opaque: Note = { as: 'taken', opaque: true };
const listedPathsMax = 5;
const causeSizeMax = 300;

/** One reading of an entry's value. */
export class EntryReader {
  readonly #isMissing: boolean;
  #isAbsent = false;
  #isExact = false;

  constructor(
    private readonly execution: Execution,
    private readonly entry: Entry,
    private readonly sort: 'input' | 'signal' | 'update',
    private readonly name: string,
    private readonly reader: Reader,
  ) {
    this.#isMissing = isMissing(entry.body) || standsForMissing(entry.body, reader);
  }

  /** Returns `undefined` if the run has stopped. Throws if the schema is asynchronous. */
  read(): Reading | undefined {
    const { note: text } = this.entry;
    if (text === undefined && (!this.execution.isPast || this.entry.since !== undefined)) return this.#readFirst();
    if (text === undefined) return this.#wasTakenAsSent ? this.#readAgain({ as: 'taken' }) : this.#readWithoutNote();
    const note = JSON.parse(text) as Note;
    if (note.as === 'taken') return this.#readAgain(note);
    // A refused input has failed its run, so only an operator's retry replays it.
    if (this.sort === 'input') return this.#readFirst();
    if (this.sort === 'signal' && this.#isReadable)
      this.#onSkip(`earlier code has skipped ${this.#subject}, which this code can read: send it again`);
    return { error: new Rejection(this.execution.expected?.reason ?? `invalid ${this.sort}`) };
  }

  /** An input without a schema may lack a note. Version 0.4 has recorded neither of these fields in a first step. */
  get #wasTakenAsSent(): boolean {
    const first = this.execution.history[1];
    return this.sort === 'input' && !this.#isMissing && (first?.due ?? first?.digest) !== undefined;
  }

  /** The message as it was sent. */
  get #body(): string | undefined {
    if (this.#isAbsent) return undefined;
    if (this.#isMissing) return '{}';
    return this.#isExact ? this.entry.body : withoutTrailer(this.entry.body!);
  }

  /** The message in the form in which values are compared. */
  get #comparableBody(): string | undefined {
    return !this.#isExact || isPlainJson(this.#body) ? this.#body : comparableJson(this.#decode());
  }

  get #subject(): string {
    return this.sort === 'input' ? 'the input' : `the ${this.sort} '${this.name}'`;
  }

  get #isReadable(): boolean {
    this.#isExact = true;
    try {
      return !this.#isMissing && !this.#parse(() => this.#decode()).error;
    } catch {
      // The run has gone on without the signal, so a bug in the schema must not stop it here.
      return false;
    }
  }

  #onSkip(text: string, isPartial = false): void {
    this.execution.skips.push({ subject: this.#subject, text, isPartial });
  }

  #parse(decode: () => unknown): Reading {
    try {
      return { value: validateNow(this.reader.schema, decode(), this.sort, this.#body) };
    } catch (error) {
      // The exception of a transform may quote the message, and the reason for a signal goes to the log.
      if (error instanceof Rejection && error.cause !== undefined && this.sort === 'signal')
        return { error: new Rejection('invalid signal: its schema threw an exception') };
      if (error instanceof Rejection || error instanceof SyntaxError) return { error };
      throw error;
    }
  }

  /** Parses a copy of a value that no sender has given, for which a transform may throw. */
  #tryToParse(input: unknown): { readonly value: unknown } | undefined {
    try {
      const body = input === undefined ? undefined : encodeJson(input, 'the message', {}, () => {});
      return { value: validateNow(this.reader.schema, fromJson(body), this.sort, body) };
    } catch {
      return undefined;
    }
  }

  #decode(): unknown {
    return (this.#isExact ? fromExactJson : fromJson)(this.#body);
  }

  #decodeFirst(): unknown {
    if (!this.#isMissing) return this.#decode();
    const value = missingValue(this.reader);
    this.#isAbsent = value === undefined;
    return value;
  }

  #decodeAgain(): unknown {
    // That object reports its use as a number, as it did at first.
    const missing = this.#isMissing && !this.#isAbsent && missingValue(this.reader);
    return missing || this.#decode();
  }

  #readFirst(): Reading {
    this.#isExact = true;
    const reading = this.#parse(() => this.#decodeFirst());
    const { schema } = this.reader;
    if (reading.error) this.#recordInvalid(reading.error);
    else if (!schema || isWrittenAs(reading.value, this.#comparableBody)) this.#record({ as: 'taken' });
    else this.#recordChanged(fromJson(comparableJson(reading.value)));
    return reading;
  }

  #recordInvalid(error: Error): void {
    this.#record({ as: this.sort === 'signal' ? 'skipped' : 'refused' });
    if (this.sort !== 'signal') return;
    // The message of a `SyntaxError` quotes the body.
    const cause = error instanceof SyntaxError ? 'it is not JSON' : error.message.slice(0, causeSizeMax);
    this.#onSkip(`its code has skipped ${this.#subject}: ${cause}. Send it again when the run's release can read it`);
  }

  #recordChanged(value: unknown): void {
    const note = this.#noteFor(value);
    this.#record(note);
    if (this.sort === 'input' || !note.ignored) return;
    // A transform may have used a field that its output lacks.
    const isUnused = (path: string) => {
      const without = this.#tryToParse(omit(this.#decode(), new Set([path])));
      return without !== undefined && isSame({ ...differenceOf(value, without.value), value, gained: [] });
    };
    const unused = note.ignored.slice(0, listedPathsMax).filter(isUnused);
    if (unused.length === 0) return;
    const text = `its code has taken ${this.#subject} without ${inWords(unused).slice(0, causeSizeMax)}, which its schema lacks`;
    this.#onSkip(`${text}. Add each field to the schema, and send it only to runs whose release has it`, true);
  }

  #record(note: Note): void {
    const absent = this.#isAbsent || undefined;
    const exact = (this.#isExact && note.as === 'taken') || undefined;
    const text = JSON.stringify({ absent, exact, ...note });
    const fits = note.value === undefined || Buffer.byteLength(text) <= this.execution.host.bodyMax;
    this.entry.note = fits ? text : JSON.stringify({ absent, exact, ...opaque });
    this.execution.unsentNotes.push(this.entry);
  }

  #noteFor(value: unknown): Note {
    if (value === undefined) return opaque;
    const { changed, missing, added } = compare(fromJson(this.#comparableBody), value);
    if (changed.length + missing.length + added.length === 0) return { as: 'taken' };
    const isDerived = (added.length > 0 || this.#isAbsent) && !this.#tryToParse(fill(this.#decode(), value));
    return { as: 'taken', value, ignored: missing.length > 0 ? missing : undefined, derived: isDerived || undefined };
  }

  /** The history does not say how the entry was read, so only the deploy check can point to what may have changed. */
  #readWithoutNote(): Reading {
    // A node of version 0.4 stores no notes, but only a later SDK sends this body.
    const isNewSender = this.entry.body === missingJson;
    const reading = this.#parse(() => (isNewSender ? this.#decodeFirst() : fromJson(this.#body)));
    if (!this.execution.onDoubt) return reading;
    const doubt = 'and the history does not say whether the earlier code did';
    if (reading.error) {
      this.#onDoubt(`its code ${this.sort === 'signal' ? 'skips' : 'refuses'} ${this.#subject} as invalid, ${doubt}`);
    } else {
      const { missing } = differenceOf(fromJson(this.#body), reading.value);
      if (missing.length > 0) this.#onDoubt(`its code ignores ${inWords(missing)} of ${this.#subject}, ${doubt}`);
    }
    return reading;
  }

  #readAgain(note: Note): Reading | undefined {
    this.#isAbsent = note.absent === true;
    this.#isExact = note.exact === true;
    const plain = this.#parse(() => this.#decodeAgain());
    if (!this.reader.schema && !('value' in note)) return plain;
    const recorded = 'value' in note ? JSON.stringify(note.value) : (this.#comparableBody ?? 'null');
    if (!plain.error && (note.opaque || isWrittenAs(plain.value, recorded))) return plain;

    const candidates = this.#candidates(note, JSON.parse(recorded));
    const best = candidates.find(isSame) ?? candidates.find(one => one.changed.length === 0);
    if (best) return this.#accept(best, note, recorded);
    // The deploy check cannot know what the code reads later.
    const isPlain = plain.error && !('value' in note) && !note.opaque && !this.execution.onDoubt;
    const asTaken = isPlain && this.#withoutNewFields();
    if (asTaken) return asTaken;
    const problem = candidates[0]
      ? `its schema now gives another value for ${inWords(candidates[0].changed)}`
      : `its schema now rejects it (${plain.error?.message})`;
    const advice = 'Keep the meaning of its fields, and give each new field a default';
    return this.#stop(`its code has already taken ${this.#subject}, but ${problem}. ${advice}`);
  }

  /** Gives the code what it has taken, if that only lacks new required fields. Reading one of them stops the run. */
  #withoutNewFields(): Reading | undefined {
    const { execution } = this;
    const value = this.#decode();
    const lacking = lackingFields(this.reader.schema!, this.#decode());
    for (const field of lacking) {
      const get = (): never => {
        const reason = `its code has already taken ${this.#subject} without the field '${field}', but now reads that. Give each new field a default`;
        // In a step's function, this error stops the run instead of failing the attempt.
        execution.misuse ??= new Error(withLine(reason, lineOfCaller() ?? execution.origin));
        execution.stop(execution.misuse.message);
        throw execution.misuse;
      };
      Object.defineProperty(value, field, { get, enumerable: true });
    }
    return lacking.length > 0 ? { value } : undefined;
  }

  #onDoubt(text: string): void {
    this.execution.onDoubt?.(withLine(text, this.execution.origin));
  }

  #stop(reason: string): undefined {
    this.execution.stop(withLine(reason, this.execution.origin));
    return undefined;
  }

  /**
   * Parses the body with and without the recorded defaults, and with and without the fields that were ignored.
   * The recorded value itself is never parsed, because it may be the output of a transform.
   */
  #candidates(note: Note, recorded: unknown): Candidate[] {
    const optional = new Set(note.added);
    const whole = omit(this.#decode(), optional);
    const ignored = new Set(note.ignored);
    const candidates: Candidate[] = [];
    for (const body of ignored.size > 0 ? [omit(whole, ignored), whole] : [whole]) {
      for (const hasDefaults of [true, false]) {
        const reading = this.#tryToParse(hasDefaults ? fill(body, recorded) : body);
        if (!reading) continue;
        let { value } = reading;
        if ((hasDefaults || note.derived) && differenceOf(recorded, value).changed.length > 0)
          value = restore(value, whole, recorded);
        const { changed, missing, added } = differenceOf(recorded, value);
        const gained = body === whole ? added.filter(path => ignored.has(path)) : [];
        candidates.push({ value, changed, missing: missing.filter(path => !optional.has(path)), added, gained });
        if (isSame(candidates.at(-1)!)) return candidates;
      }
    }
    return candidates;
  }

  #accept({ value, missing, added, gained }: Candidate, note: Note, recorded: string): Reading | undefined {
    const { execution } = this;
    const before = `its code has already taken ${this.#subject}`;
    const doubt =
      missing.length > 0
        ? `${before}, but now ignores ${inWords(missing)}. Keep each field in the schema while open runs have it`
        : gained.length > 0 && `${before} without ${inWords(gained)}, but now gets it. Give each new field a default`;
    // A run that version 0.5.0 has begun may already have gone on with this schema.
    if (doubt && (JSON.parse(execution.history[0]!.note ?? '{}') as Note).exact) return this.#stop(doubt);
    if (doubt) this.#onDoubt(doubt);
    // Two calls of `Date.now` may agree, so a constant default cannot be told from a computed one.
    if (added.length > 0 && gained.length === 0) {
      const extended = fill(JSON.parse(recorded), fromJson(comparableJson(value)));
      const derived = note.derived ?? this.#noteFor(extended).derived;
      this.#record({ ...note, value: extended, added: [...(note.added ?? []), ...added], derived });
    }
    return { value };
  }
}

/** Refuses a new input that contains the output of a transform, to which the schema would apply that transform again. */
export function checkNextInput(execution: Execution, schema: Schema | undefined, json: string): void {
  const { body, note = '{}' } = execution.history[0]!;
  const { value: given } = JSON.parse(note) as Note;
  const parsed =
    schema && given !== undefined && (trySchema(schema, fromJson(json)) ?? trySchema(schema, JSON.parse(json)));
  if (!parsed) return;
  const next = JSON.parse(json);
  const transformed = new Set(compare(JSON.parse(body || 'null'), given).changed);
  const { changed: assigned } = compare(given, next);
  const twice = differenceOf(next, parsed.value).changed.filter(
    path => transformed.has(path) && !assigned.includes(path),
  );
  if (twice.length === 0) return;
  const text = `\`w.continueAsNew\` passes ${inWords(twice)} through the schema's transform a second time`;
  execution.refuse(`${text}. Pass the input as a client would`, lineOfCaller());
}

function isSame({ changed, missing, gained }: Candidate): boolean {
  return changed.length + missing.length + gained.length === 0;
}

/** This is the usual case, and is faster than `compare`. */
function isWrittenAs(value: unknown, json: string | undefined): boolean {
  try {
    return JSON.stringify(value) === json;
  } catch {
    return false;
  }
}

function differenceOf(recorded: unknown, value: unknown): Difference {
  return compare(recorded, fromJson(comparableJson(value)));
}

function inWords(paths: string[]): string {
  const names = [...new Set(paths.map(path => path.replace(/(?<=^|\.)\d+(?=\.|$)/g, '*')))].slice(0, listedPathsMax);
  if (names[0] === '') return 'the whole message';
  return `the field${names.length > 1 ? 's' : ''} ${names.map(name => `'${name}'`).join(', ')}`;
}
