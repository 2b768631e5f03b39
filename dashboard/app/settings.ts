// This browser remembers the theme, whether single letters are keys, and the time zone.

import { computed, effect, signal } from '@preact/signals';

function stored<T extends string>(name: string, fallback: T) {
  const kept = signal<T>((localStorage.getItem(`posthorn.${name}`) as T | null) ?? fallback);
  kept.subscribe(value => {
    if (value === fallback) localStorage.removeItem(`posthorn.${name}`);
    else localStorage.setItem(`posthorn.${name}`, value);
  });
  return kept;
}

export const themeChoice = stored<'system' | 'dark' | 'light'>('theme', 'system');
export const letterKeys = stored<'on' | 'off'>('letters', 'on');
export const zone = stored<'local' | 'utc'>('zone', 'local');
/** A traced message links to this address, in which `{id}` stands for its trace. */
export const tracerAddress = stored<string>('tracer', '');
export const isUtc = computed(() => zone.value === 'utc');

const lightQuery = matchMedia('(prefers-color-scheme: light)');
const systemIsLight = signal(lightQuery.matches);
lightQuery.addEventListener('change', () => {
  systemIsLight.value = lightQuery.matches;
});

/** This theme is shown. Canvases draw anew when it changes. */
export const theme = computed<'dark' | 'light'>(() =>
  themeChoice.value === 'system' ? (systemIsLight.value ? 'light' : 'dark') : themeChoice.value,
);
effect(() => {
  document.documentElement.dataset.theme = theme.value;
});

const narrowQuery = matchMedia('(max-width: 760px)');
/** A phone, or a window as narrow as one. */
export const isNarrow = signal(narrowQuery.matches);
narrowQuery.addEventListener('change', () => {
  isNarrow.value = narrowQuery.matches;
});
