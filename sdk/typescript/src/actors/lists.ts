// On the wire, a list is an index whose name starts with `%`, and whose value is the JSON of an entry.

import { types } from 'node:util';
import { checkFunction, checkNoOthers, checkText } from '../arguments.js';
import { invalidValue } from '../invalid-values.js';
import { type JsonOf, toJson, untyped } from '../json.js';
import { sortKeyOf } from './sort-key.js';

/** The place of one actor in a list. */
export interface ListEntry<Row = unknown> {
  /** A page contains only the actors with one value. At most 192 bytes. Default: `''`. */
  value?: string | undefined;
  /** Orders the actors. A date counts as milliseconds since 1970. */
  sort: number | Date;
  /** What a page shows of the actor. At most 1,024 bytes of JSON. Default: null. */
  row?: Row;
}

/** The function of each list. It returns nothing to leave the actor out. */
export type ListFunctions<State> = Record<string, (state: State) => ListEntry | null | undefined | false>;

type RowOf<Entry> = Entry extends object ? ('row' extends keyof Entry ? NullIfMissing<Entry['row']> : null) : never;
type NullIfMissing<Row> = Row extends undefined ? null : JsonOf<Row>;

/** The type of each list's rows, as a client reads them. */
export type RowsOf<Lists> = {
  [K in keyof Lists]: Lists[K] extends (state: never) => infer Entry ? RowOf<Entry> : never;
} & {};

export const listPrefix = '%';
const valueSizeMax = 192;
const rowSizeMax = 1024;

/** Returns the name and the function of the index that stores a list. */
export function indexOfList(name: string, compute: ListFunctions<object>[string]) {
  const list = `the list '${name}'`;
  if (!/^[\w$][\w$.-]{0,30}$/.test(name))
    throw new TypeError(`the name of ${list} is invalid: use 1 to 31 ASCII letters, digits and characters of '_-.$'`);
  checkFunction(compute, list);
  const encode = (state: object): string | null => {
    const entry = compute(state);
    if (entry === undefined || entry === null || entry === false) return null;
    try {
      return entryJson(entry, list);
    } catch (error) {
      throw invalidValue(error);
    }
  };
  return [listPrefix + name, encode] as const;
}

function entryJson(entry: ListEntry, list: string): string {
  if (typeof entry !== 'object' || types.isPromise(entry))
    throw new TypeError(`the function of ${list} must return { value, sort, row } or nothing, and cannot be async`);
  const { value = '', sort, row = null, ...others } = entry;
  checkNoOthers(others, `an entry of ${list}`);
  const valueJson = JSON.stringify(checkText(value, `the value of ${list}`, valueSizeMax));
  const rowJson = checkText(toJson(row, `the row of ${list}`, untyped), `the row of ${list}`, rowSizeMax);
  return `{"value":${valueJson},"sort":${sortKeyOf(sort, `the sort key of ${list}`)},"row":${rowJson}}`;
}
