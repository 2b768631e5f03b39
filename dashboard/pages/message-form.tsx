// A form that is generated from the schema of a message, and the box that shows a reply.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { type Polled, usePath } from '../live/polled';
import { type Field, isWrittenAsJson, messageOf, type Typed } from '../live/schema';

interface KindForms {
  name: string;
  /** A worker's message without a schema has null. */
  messages: Record<string, Field[] | null>;
  /** Only a workflow has these names of messages. */
  input?: string;
  signals?: string[];
  updates?: string[];
}

export const useKinds = (): Polled<KindForms[]> => usePath<KindForms[]>('/api/actors/kinds', 60_000).answer.value;

/** Returns the controls for a message of one of these types. The empty type stands for no message. */
export function useMessage(kind: KindForms | undefined, types: string[], preferred = '') {
  const [wanted, setWanted] = useState(preferred);
  const [typed, setTyped] = useState<Typed>({});
  const type = types.includes(wanted) ? wanted : (types[0] ?? '');
  const schema = kind?.messages[type];
  const fields = schema ?? [{ name: 'body', type: 'Struct', json: true }];
  return {
    type,
    /** Throws if a field is invalid. */
    read() {
      const message = messageOf(fields, typed);
      return { type, body: schema || !('body' in message) ? message : message.body };
    },
    choice: (
      <label class="field">
        <span>Message</span>
        <select
          value={type}
          onChange={event => {
            setWanted(event.currentTarget.value);
            setTyped({});
          }}
        >
          {types.map(one => (
            <option key={one} value={one}>
              {one || 'none'}
            </option>
          ))}
        </select>
      </label>
    ),
    inputs: type && (
      <Inputs
        fields={fields}
        prefix=""
        typed={typed}
        set={(path, text) => setTyped(before => ({ ...before, [path]: text }))}
      />
    ),
  };
}

function reveal(element: Element | null): void {
  element?.scrollIntoView({ block: 'nearest' });
}

export function Reply({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <section class="reply" role="status" ref={reveal}>
      <h3>{title}</h3>
      {children}
    </section>
  );
}

interface InputsProps {
  fields: Field[];
  prefix: string;
  typed: Typed;
  set(path: string, text: string): void;
}

function Inputs({ fields, prefix, typed, set }: InputsProps) {
  const choice = (path: string, values: string[], whenEmpty = 'default') => (
    <select value={typed[path] ?? ''} onChange={event => set(path, event.currentTarget.value)}>
      <option value="">{whenEmpty}</option>
      {values.map(one => (
        <option key={one}>{one}</option>
      ))}
    </select>
  );
  function input(field: Field) {
    const path = prefix + field.name;
    if (field.type === 'Void') return null;
    if (field.fields) {
      return (
        <fieldset key={path}>
          <legend>{field.name}</legend>
          <Inputs fields={field.fields} prefix={`${path}.`} typed={typed} set={set} />
        </fieldset>
      );
    }
    const values = field.type === 'Bool' ? ['true', 'false'] : field.values;
    const whenEmpty = field.required ? (field.nullable ? 'null' : 'required') : (field.default ?? 'default');
    const Control = isWrittenAsJson(field) ? 'textarea' : 'input';
    return (
      // biome-ignore lint/a11y/noLabelWithoutControl: both branches give one
      <label key={path} class="field">
        <span>
          <b>{field.name}</b> {field.type}
          {isWrittenAsJson(field) && ', as JSON'}
        </span>
        {values ? (
          choice(path, values, whenEmpty)
        ) : (
          <Control
            value={typed[path] ?? ''}
            placeholder={whenEmpty}
            autocomplete="off"
            spellcheck={false}
            onInput={(event: { currentTarget: { value: string } }) => set(path, event.currentTarget.value)}
          />
        )}
        {field.description && <span class="hint">{field.description}</span>}
      </label>
    );
  }
  const union = fields.filter(field => field.in_union);
  return (
    <div class="pair schema">
      {fields.filter(field => !field.in_union).map(input)}
      {union.length > 0 && (
        // biome-ignore lint/a11y/noLabelWithoutControl: the choice is one
        <label class="field">
          <span>One of</span>
          {choice(
            prefix,
            union.map(field => field.name),
          )}
        </label>
      )}
      {union.filter(field => field.name === typed[prefix]).map(input)}
    </div>
  );
}
