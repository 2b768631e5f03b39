// The parts that the list of services and the page of one service share.

import '../style/services.css';
import type { ComponentChildren } from 'preact';
import type { KindLoad, Service } from '../live/services';
import { count, counted, rate } from '../parts/words';

/** The keys of a row are the titles of the columns, and `false` leaves one out. On a phone, each row is a card. */
export function Records({ label, rows }: { label: string; rows: Record<string, ComponentChildren>[] }) {
  const titles = Object.keys(rows[0] ?? {}).filter(title => rows.some(row => row[title] !== false));
  return (
    <table class="plain records" aria-label={label}>
      <thead>
        <tr>
          {titles.map(title => (
            <th key={title}>{title}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={index}>
            {titles.map(title => (
              <td key={title} data-title={title}>
                {row[title]}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Sums the load of the kinds with these names. */
export function loadOf(names: string[], all: KindLoad[]): Record<string, string> {
  const kinds = all.filter(one => names.includes(one.name));
  const total = (field: 'turnRate' | 'errorRate' | 'failures' | 'waiting', show = count) => {
    const sum = kinds.reduce((before, one) => before + one[field], 0);
    return kinds.length > 0 && sum >= 0 ? show(sum) : '–';
  };
  return {
    'Turns/s': total('turnRate', rate),
    'Errors/s': total('errorRate', rate),
    Errors: total('failures'),
    'Waiting messages': total('waiting'),
  };
}

export const hostsOf = ({ programs, workers }: Service): string =>
  [programs.length && counted(programs.length, 'node'), workers && counted(workers, 'worker')]
    .filter(Boolean)
    .join(' and ') || 'no worker';
