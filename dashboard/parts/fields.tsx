// Shows a state or an answer as its fields.

import { isLongInteger } from '../live/exact-json';
import { printable } from './words';

/** A state as fields; what is nested, as JSON. */
export function Fields({ value }: { value: unknown }) {
  if (value === null || typeof value !== 'object' || Array.isArray(value) || isLongInteger(value))
    return <pre>{JSON.stringify(value, null, 2)}</pre>;
  const all = Object.entries(value);
  if (all.length === 0) return <p class="muted">Nothing yet.</p>;
  return (
    <dl class="facts">
      {all.map(([name, field]) => {
        const text = typeof field === 'string' ? field : JSON.stringify(field);
        const isDeep = typeof field === 'object' && text.length > 40;
        return (
          <div key={name} class={isDeep ? 'deep' : ''}>
            <dt>{printable(name)}</dt>
            <dd>{isDeep ? <pre>{JSON.stringify(field, null, 2)}</pre> : printable(text)}</dd>
          </div>
        );
      })}
    </dl>
  );
}
