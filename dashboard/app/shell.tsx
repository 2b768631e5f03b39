// The shell stands around every page: health, menu, sheets, and the news that the node is gone or back.

import { signal, useSignalEffect } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { allProblems, health, healthError, isOfChosenNode, samples } from '../live/health';
import { total } from '../live/samples';
import { connection, heardAt, hello } from '../live/socket';
import { NodeSwitch, onChosenNode } from '../parts/node';
import { headline } from '../parts/problem';
import { Logo, Shape } from '../parts/shapes';
import { SheetPlace } from '../parts/sheet';
import { Toasts } from '../parts/toasts';
import { duration, rate, shortened, time } from '../parts/words';
import { useKey } from './keys';
import { type Entry, entries, sections, seenEntries, tabEntries } from './menu';
import { isNews, news } from './news';
import { isPaletteOpen, Palette } from './palette';
import { address, go, names } from './router';
import { chosenNode } from './scope';
import { me, signOut } from './session';
import { isUtc, letterKeys, themeChoice, zone } from './settings';
import { openKeys } from './shortcuts';
import { WayBack } from './way-back';

const isAt = (path: string): boolean =>
  path === '/' ? address.value.path === '/' : `${address.value.path}/`.startsWith(`${path}/`);

const isMoreOpen = signal(false);

export function Shell({ children }: { children: ComponentChildren }) {
  const main = useRef<HTMLElement>(null);
  const path = address.value.path;
  useEffect(() => {
    isMoreOpen.value = false;
  }, [path]);
  useKey('ctrl k', 'search or run a command', () => {
    isPaletteOpen.value = true;
  });
  useKey('?', 'show keyboard shortcuts', openKeys);
  useKey('z', 'switch between UTC and local time', () => {
    zone.value = isUtc.value ? 'local' : 'utc';
  });
  useKey('Escape', 'go back', () => {
    const up = path.split('/').slice(0, -1).join('/');
    if (address.value.query.toString()) go(path);
    else if (up && path.split('/').length > 2) go(`/${path.split('/')[1]}`);
  });
  const isLost = connection.value.state === 'lost';
  return (
    <div class={`shell${isLost ? ' lost' : ''}`}>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <header class="top">
        <a class="brand" href="/">
          <Logo />
          Posthorn
        </a>
        <Say />
        <NodeSwitch />
        <button type="button" class="find" onClick={() => (isPaletteOpen.value = true)}>
          <svg width="14" height="14" viewBox="0 0 14 14" aria-hidden="true">
            <circle cx="6" cy="6" r="4.2" />
            <path d="M9.2 9.2 13 13" />
          </svg>
          <span>Search or run a command</span>
          <kbd>{/mac|iphone|ipad/i.test(navigator.userAgent) ? '⌘' : 'Ctrl'} K</kbd>
        </button>
        <User />
      </header>
      <Menu />
      <main ref={main} id="main" tabIndex={-1}>
        <Lost />
        {isNews.value && <News />}
        <WayBack />
        {children}
      </main>
      <Tabs />
      <Toasts />
      <SheetPlace />
      <Palette />
      <Announcer />
    </div>
  );
}

// The cluster in one line, on every page but the one that says it at length.
function Say() {
  if (address.value.path === '/' || !health.value) return <p class="say" />;
  const { kind, text, rest } = headline(allProblems.value);
  const into = total(samples.value.at(-1), chosenNode.value, 'in');
  const out = total(samples.value.at(-1), chosenNode.value, 'out');
  return (
    <p class="say">
      <a href="/">
        {kind !== 'calm' && <Shape kind={kind} />}
        <b>{text}.</b>
      </a>
      <span>
        {rest} {into !== null && out !== null && `${rate(into)}/s in, ${rate(out)}/s out${onChosenNode()}.`}
      </span>
    </p>
  );
}

function Menu() {
  return (
    <nav class="menu" aria-label="Pages">
      <Sections shown={seenEntries()} />
      {seenEntries().map(entry => entry.key && <GoKey key={entry.path} entry={entry} />)}
    </nav>
  );
}

function Sections({ shown }: { shown: Entry[] }) {
  return Object.entries(sections).map(([heading, all]) => {
    const links = all.filter(entry => shown.includes(entry)).map(entry => <MenuLink key={entry.path} entry={entry} />);
    return heading && links.length > 0 ? (
      <fieldset key={heading} class="pages">
        <legend>{heading}</legend>
        {links}
      </fieldset>
    ) : (
      links
    );
  });
}

function MenuLink({ entry, short }: { entry: Entry; short?: boolean }) {
  const broken = entry.path === '/supervision' ? brokenActors() : 0;
  return (
    <a href={entry.path} class={isAt(entry.path) ? 'on' : ''} aria-current={isAt(entry.path) ? 'page' : undefined}>
      {(short && entry.short) || entry.name}
      {broken > 0 && (
        <i>
          {broken > 999 ? '999+' : broken}
          <span class="unseen"> broken</span>
        </i>
      )}
    </a>
  );
}

const aboutActors = [
  'given_up',
  'failing',
  'unable',
  'handler_stuck',
  'unknown_type',
  'restarts_low',
  'workflow_stopped',
];
function brokenActors(): number {
  const problems = health.value?.value.problems ?? [];
  return problems
    .filter(one => aboutActors.includes(one.code) && isOfChosenNode(one))
    .reduce((sum, one) => sum + (one.count ?? 1), 0);
}

function GoKey({ entry }: { entry: Entry }) {
  useKey(`g ${entry.key}`, entry.name, () => go(entry.path));
  return null;
}

// A phone has tabs at its foot; the last one has all the rest.
function Tabs() {
  const tabs = tabEntries();
  const rest = seenEntries().filter(entry => !tabs.includes(entry));
  return (
    <nav class="tabs" aria-label="Pages">
      {isMoreOpen.value && (
        <div class="more">
          <Sections shown={rest} />
          <hr />
          <Settings />
        </div>
      )}
      {tabs.map(entry => (
        <MenuLink key={entry.path} entry={entry} short />
      ))}
      <button
        type="button"
        class={rest.some(entry => isAt(entry.path)) ? 'on' : ''}
        aria-expanded={isMoreOpen.value}
        onClick={() => (isMoreOpen.value = !isMoreOpen.value)}
      >
        More
      </button>
    </nav>
  );
}

function User() {
  const [isOpen, setOpen] = useState(false);
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!isOpen) return;
    const leave = (event: Event) => {
      if (event instanceof KeyboardEvent ? event.key === 'Escape' : !box.current?.contains(event.target as Node)) {
        setOpen(false);
      }
    };
    document.addEventListener('pointerdown', leave);
    document.addEventListener('keydown', leave);
    return () => {
      document.removeEventListener('pointerdown', leave);
      document.removeEventListener('keydown', leave);
    };
  }, [isOpen]);
  return (
    <div class="user" ref={box}>
      <button type="button" class="quiet" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {me.value?.name}
      </button>
      {isOpen && (
        <div class="drop">
          <Settings />
        </div>
      )}
    </div>
  );
}

function Choice<T extends string>({ name, options, of }: { name: string; options: [T, string][]; of: { value: T } }) {
  return (
    <fieldset class="choice">
      <legend>{name}</legend>
      {options.map(([value, text]) => (
        <button key={value} type="button" aria-pressed={of.value === value} onClick={() => (of.value = value)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}

function Settings() {
  return (
    <>
      <Choice
        name="Colours"
        of={themeChoice}
        options={[
          ['system', 'System'],
          ['dark', 'Dark'],
          ['light', 'Light'],
        ]}
      />
      <Choice
        name="Times"
        of={zone}
        options={[
          ['local', 'Local'],
          ['utc', 'UTC'],
        ]}
      />
      <Choice
        name="Single-key shortcuts"
        of={letterKeys}
        options={[
          ['on', 'On'],
          ['off', 'Off'],
        ]}
      />
      <button type="button" class="wide" onClick={openKeys}>
        Keyboard shortcuts
      </button>
      <button type="button" class="wide" onClick={() => void signOut()}>
        Sign out {me.value?.name}
      </button>
      <p class="hint">
        {hello.value && `${hello.value.node}, version ${hello.value.version}. `}
        <a href="/assets/licences.txt" target="_blank" rel="noreferrer">
          Licences
        </a>
      </p>
    </>
  );
}

function Lost() {
  const [, tick] = useState(0);
  const { state, since } = connection.value;
  useEffect(() => {
    if (state !== 'lost') return;
    const timer = setInterval(() => tick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, [state]);
  if (state !== 'lost') return null;
  return (
    <p class="banner" role="alert">
      <Shape kind="trying" />
      <span>
        <b>No connection for {duration(Date.now() - since)}.</b>{' '}
        {heardAt.value > 0 && `Showing data from ${time(heardAt.value, isUtc.value)}. `}It is tried again every few
        seconds.
      </span>
    </p>
  );
}

function News() {
  return (
    <p class="banner" role="status">
      <span>{news.value}</span>
      <button type="button" class="quiet" aria-label="Dismiss" onClick={() => (isNews.value = false)}>
        ×
      </button>
    </p>
  );
}

// Tells what changed to those who do not see it, politely and at most once in five seconds. The tab's title says the worst.
function Announcer() {
  const place = useRef<HTMLParagraphElement>(null);
  const last = useRef({ text: '', at: 0, timer: 0 });
  useSignalEffect(() => {
    const problems = allProblems.value;
    const { text, kind } = headline(problems);
    const shown =
      names.value.length > 1 ? shortened(names.value.at(-1) ?? '') : entries.find(one => isAt(one.path))?.name;
    document.title = [kind !== 'calm' && `(${problems.length}) ${text}`, shown, 'Posthorn'].filter(Boolean).join(' – ');
    if (!health.value || healthError.value || text === last.current.text) return;
    window.clearTimeout(last.current.timer);
    last.current.timer = window.setTimeout(
      () => {
        last.current = { text, at: Date.now(), timer: 0 };
        if (place.current) place.current.textContent = text;
      },
      Math.max(0, last.current.at + 5000 - Date.now()),
    );
  });
  return <p ref={place} class="unseen" role="status" />;
}
