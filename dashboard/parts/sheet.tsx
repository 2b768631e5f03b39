// A sheet asks before something happens, or has a form. Only one is open at a time.

import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { reasonOf } from '../app/api';
import { refresh } from '../live/polled';
import { isOnline } from '../live/socket';
import { say } from './toasts';

const shown = signal<{ content: ComponentChildren } | null>(null);
export const isSheetOpen = (): boolean => shown.value !== null;

export function openSheet(content: ComponentChildren): void {
  shown.value = { content };
}

export function closeSheet(): void {
  shown.value = null;
}

/** Stands once in the page. The browser gives the focus back to where it was. */
export function SheetPlace() {
  const dialog = useRef<HTMLDialogElement>(null);
  // A selection that is dragged out of a field also ends in a click on the backdrop.
  const pressed = useRef<EventTarget | null>(null);
  const content = shown.value?.content;
  useLayoutEffect(() => {
    const element = dialog.current;
    if (!element) return;
    if (content) {
      if (!element.open) element.showModal();
      const first =
        element.querySelector<HTMLElement>('[data-first]') ??
        element.querySelector<HTMLElement>(':is(input, select, textarea, button):enabled');
      first?.focus();
    } else if (!content && element.open) {
      element.close();
    }
  }, [content]);
  return (
    <dialog
      ref={dialog}
      class="sheet"
      aria-labelledby="sheet-title"
      onClose={() => dialog.current?.open || closeSheet()}
      onPointerDown={event => {
        pressed.current = event.target;
      }}
      onKeyDown={event => {
        // A held key would send the form again after each reply.
        if (event.key === 'Enter' && event.repeat) event.preventDefault();
      }}
      onClick={event => {
        if (event.target === dialog.current && pressed.current === dialog.current) closeSheet();
      }}
    >
      {content}
    </dialog>
  );
}

interface Props {
  title: string;
  /** The verb of what happens, with its number: "Empty 1,284 messages". Without one there is nothing to confirm. */
  verb?: string;
  /** It takes something away: Enter does nothing until the button has the focus. */
  isDangerous?: boolean;
  /** The same care, for something that takes nothing away. */
  isCareful?: boolean;
  /** It cannot be undone: this has to be typed first. */
  typed?: string;
  isReady?: boolean;
  isWide?: boolean;
  /** Carries it out with what the form has, and says what came of it. Null: the sheet stays open. */
  run?: (fields: FormData) => Promise<string | null>;
  children: ComponentChildren;
}

export function Sheet(props: Props) {
  const { title, verb, isDangerous, isCareful = isDangerous, typed, isReady = true, isWide, run, children } = props;
  const form = useRef<HTMLFormElement>(null);
  const [isRunning, setRunning] = useState(false);
  const [error, setError] = useState('');
  const [text, setText] = useState('');
  const isOff = isRunning || !isReady || !isOnline.value || (typed !== undefined && text !== typed);

  async function carryOut() {
    if (!run || isOff) return;
    setRunning(true);
    setError('');
    try {
      const outcome = await run(new FormData(form.current!));
      refresh();
      if (outcome !== null) {
        closeSheet();
        say(outcome);
      }
    } catch (failure) {
      setError(reasonOf(failure));
    }
    setRunning(false);
  }

  return (
    <form
      ref={form}
      class={isWide ? 'wide' : ''}
      onSubmit={event => {
        event.preventDefault();
        if (!isCareful) void carryOut();
      }}
    >
      <h2 id="sheet-title">{title}</h2>
      <div class="sheet-body">
        {children}
        {typed !== undefined && (
          <label class="field">
            <span>
              This cannot be undone. To confirm, type <b class="name">{typed}</b>
            </span>
            <input
              value={text}
              autocomplete="off"
              spellcheck={false}
              onInput={event => setText(event.currentTarget.value)}
            />
          </label>
        )}
        {error && (
          <p class="fault" role="alert">
            {error}
          </p>
        )}
      </div>
      <footer>
        <button type="button" onClick={closeSheet} {...(isCareful || !verb ? { 'data-first': true } : {})}>
          {verb ? 'Cancel' : 'Close'}
        </button>
        {verb && (
          <button
            type={isCareful ? 'button' : 'submit'}
            class={isDangerous ? 'go bad' : 'go'}
            disabled={isOff}
            onClick={event => {
              // A fast node has replied before the second click of a double click.
              if (event.detail > 1) event.preventDefault();
              else if (isCareful) void carryOut();
            }}
          >
            {verb}
          </button>
        )}
      </footer>
    </form>
  );
}
