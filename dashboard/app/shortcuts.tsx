// `?`: all keys of the page that is shown.

import { openSheet, Sheet } from '../parts/sheet';
import { listKeys } from './keys';
import { letterKeys } from './settings';

const shown = (keys: string): string[] =>
  keys
    .replace(/^ $/, 'Space')
    .replace('Arrow', '')
    .replace('ctrl', 'Ctrl')
    .replace('Escape', 'Esc')
    .split(' ')
    .map(key => (key.length === 1 ? key.toUpperCase() : key));

export function openKeys(): void {
  const keys = [...new Map(listKeys().map(key => [key.keys, key])).values()];
  const groups = [
    { title: 'Here', keys: keys.filter(key => !key.keys.startsWith('g ')) },
    { title: 'Go to', keys: keys.filter(key => key.keys.startsWith('g ')) },
  ];
  openSheet(
    <Sheet title="Keys" isWide>
      {letterKeys.value === 'off' && <p>Single-key shortcuts are off. You can turn them on in the user menu.</p>}
      <div class="keys">
        {groups.map(group => (
          <section key={group.title}>
            <h3>{group.title}</h3>
            <dl>
              {group.keys.map(key => (
                <div key={key.keys}>
                  <dt>
                    {shown(key.keys).map(one => (
                      <kbd key={one}>{one}</kbd>
                    ))}
                  </dt>
                  <dd>{key.does}</dd>
                </div>
              ))}
            </dl>
          </section>
        ))}
      </div>
    </Sheet>,
  );
}
