// Pictures that are made of rows, and what changes them.

import type { CellFrame, Frame } from './protocol';

/** Rows by their keys, and the order in which the node sorted them. */
export interface Rows<Row> {
  rows: Map<string, Row>;
  order: string[];
  total: number;
  matching: number;
}

/** The picture after this frame. */
export function mergeRows<Row extends object>(before: Rows<Row> | null, frame: Frame): Rows<Row> {
  const rows = new Map(frame.all ? [] : before?.rows);
  for (const [key, row] of Object.entries(frame.all ?? {})) rows.set(key, row as Row);
  for (const [key, row] of Object.entries(frame.set ?? {})) {
    rows.set(key, { ...rows.get(key), ...(row as Row) });
  }
  for (const key of frame.gone ?? []) rows.delete(key);
  return {
    rows,
    order: frame.order ?? (frame.all ? [...rows.keys()] : keptOrder(before?.order ?? [], rows)),
    total: frame.total ?? before?.total ?? rows.size,
    matching: frame.matching ?? before?.matching ?? rows.size,
  };
}

/** The node sends an order only when it changes. In a view without one, new rows come last. */
const keptOrder = (before: string[], rows: Map<string, unknown>): string[] => [
  ...new Set([...before.filter(key => rows.has(key)), ...rows.keys()]),
];

/** Reads a binary frame: little-endian, sixteen octets of head. */
export function readCells(buffer: ArrayBuffer): CellFrame {
  const view = new DataView(buffer);
  const head = { id: view.getUint32(4, true), seq: view.getUint32(8, true), group: view.getUint32(12, true) };
  return view.getUint8(0) === 1
    ? { ...head, kind: 'all', cells: new Uint8Array(buffer, 16) }
    : { ...head, kind: 'changes', changes: new Uint32Array(buffer, 16) };
}
