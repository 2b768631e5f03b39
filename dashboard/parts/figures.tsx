// Numbers as tables and the heads of pages show them.

import type { Column } from './table';
import { count, rate } from './words';

/** A zero is muted, and so is a rate that rounds to it. */
export const figure = (value: number, show = count) => (value >= 0.05 ? show(value) : <span class="muted">0</span>);

/** A column of numbers. `field` is the path of the number in a row, and the node sorts by it. */
export function figureColumn<Row>(title: string, field: string, width: number, show = count, from = 0): Column<Row> {
  const cell = (row: Row) => {
    const value = Number(
      field.split('.').reduce<unknown>((at, name) => (at as Record<string, unknown>)?.[name], row) ?? Number.NaN,
    );
    return Number.isNaN(value) ? <span class="muted">–</span> : figure(value, show);
  };
  return { title, sort: field, width: `${width}px`, isNumber: true, from, cell };
}

export const rateColumn = <Row,>(title: string, field: string, width = 56): Column<Row> =>
  figureColumn(title, field, width, rate);

export function Strip({ figures }: { figures: Record<string, string> }) {
  return (
    <dl class="strip">
      {Object.entries(figures).map(([name, value]) => (
        <div key={name}>
          <dd>{value}</dd>
          <dt>{name}</dt>
        </div>
      ))}
    </dl>
  );
}
