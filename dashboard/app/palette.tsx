// Finds anything by its name: pages, queues, exchanges, users. What it leads to asks the same questions as a button there.

import { signal } from '@preact/signals';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { shortened } from '../parts/words';
import { type Found, find, ordersOfPages } from './finder';
import { seenEntries } from './menu';
import { go } from './router';

export const isPaletteOpen = signal(false);

export function Palette() {
  const dialog = useRef<HTMLDialogElement>(null);
  const isOpen = isPaletteOpen.value;
  useLayoutEffect(() => {
    if (isOpen) dialog.current?.showModal();
    else dialog.current?.close();
  }, [isOpen]);
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: Escape closes a dialog by itself
    <dialog
      ref={dialog}
      class="palette"
      aria-label="Search or run a command"
      onClose={() => {
        isPaletteOpen.value = dialog.current?.open ?? false;
      }}
      onClick={event => event.target === dialog.current && dialog.current?.close()}
    >
      {isOpen && <Search />}
    </dialog>
  );
}

function Search() {
  const [text, setText] = useState('');
  const [found, setFound] = useState<Found[]>([]);
  const [chosen, setChosen] = useState(0);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), []);
  useEffect(() => {
    if (!text) {
      setFound([]);
      return;
    }
    const abort = new AbortController();
    const timer = setTimeout(() => {
      void find(text, abort.signal).then(all => {
        if (!abort.signal.aborted) setFound(all);
      });
    }, 80);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [text]);

  const pages = seenEntries()
    .filter(entry => `${entry.name} ${entry.path.slice(1)}`.toLowerCase().includes(text.toLowerCase()))
    .map((entry): Found => ({ kind: 'page', name: entry.name, href: entry.path }));
  const all = [
    ...pages,
    ...ordersOfPages().filter(one => text && one.name.toLowerCase().includes(text.toLowerCase())),
    ...found,
  ];
  const at = Math.min(chosen, all.length - 1);
  const open = (one: Found | undefined) => {
    if (!one) return;
    isPaletteOpen.value = false;
    go(one.href);
  };
  return (
    <>
      <input
        ref={field}
        type="text"
        role="combobox"
        aria-expanded="true"
        aria-controls="found"
        aria-activedescendant={`found-${at}`}
        aria-label="Name of a page, queue, exchange, actor or user"
        placeholder="A name, an actor path, or a command such as: empty orders.dead"
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={event => {
          setText(event.currentTarget.value);
          setChosen(0);
        }}
        onKeyDown={event => {
          const by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
          if (by) {
            event.preventDefault();
            setChosen((at + by + all.length) % all.length);
          } else if (event.key === 'Enter') {
            event.preventDefault();
            open(all[at]);
          }
        }}
      />
      <div id="found" role="listbox" aria-label="Search results">
        {all.map((one, index) => (
          // biome-ignore lint/a11y/useKeyWithClickEvents: the field above takes the keys
          <div
            key={`${one.kind} ${one.href}`}
            id={`found-${index}`}
            role="option"
            tabIndex={-1}
            aria-selected={index === at}
            onClick={() => open(one)}
            onPointerMove={() => setChosen(index)}
          >
            <span>{one.kind}</span>
            <b>{shortened(one.name, 70)}</b>
            {one.where !== undefined && <i>{shortened(one.where, 24)}</i>}
          </div>
        ))}
        {all.length === 0 && <p>Nothing has “{text}” in its name.</p>}
      </div>
    </>
  );
}
