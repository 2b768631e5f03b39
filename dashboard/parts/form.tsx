// Labelled controls for forms that are read as FormData.

import type { ComponentChildren } from 'preact';

interface Props {
  label: string;
  name: string;
  initial?: string | number | undefined;
}

interface InputProps extends Props {
  type?: 'number' | 'datetime-local';
  placeholder?: string;
  required?: boolean;
}

export function Input({ label, initial = '', type, ...rest }: InputProps) {
  return (
    <label class="field">
      <span>{label}</span>
      <input
        {...rest}
        {...((type && { type, step: 'any' }) as object)}
        defaultValue={`${initial}`}
        autocomplete="off"
        spellcheck={false}
      />
    </label>
  );
}

interface ChoiceProps extends Props {
  /** The values alone, or the text of each value. */
  options: string[] | Record<string, string>;
  onChange?(value: string): void;
}

export function Choice({ label, name, initial, options, onChange }: ChoiceProps) {
  return (
    <label class="field">
      <span>{label}</span>
      <select name={name} onChange={event => onChange?.(event.currentTarget.value)}>
        {(Array.isArray(options) ? options.map(one => [one, one]) : Object.entries(options)).map(([value, text]) => (
          <option key={value} value={value} selected={value === initial}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

export function Group({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <fieldset class="field-group">
      <legend>{title}</legend>
      {children}
    </fieldset>
  );
}

/** Returns undefined for an empty field, so that JSON leaves it out. */
export const textIn = (fields: FormData, name: string): string | undefined =>
  `${fields.get(name) ?? ''}`.trim() || undefined;

export const numberIn = (fields: FormData, name: string): number | undefined =>
  textIn(fields, name) ? Number(fields.get(name)) : undefined;

/** Reads seconds, and returns milliseconds. */
export function millisecondsIn(fields: FormData, name: string): number | undefined {
  const seconds = numberIn(fields, name);
  return seconds && Math.round(seconds * 1000);
}
