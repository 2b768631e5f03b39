// Sends a durable actor a message, asks it, or signals a run, by a form that is made of the message's schema.

import { useState } from 'preact/hooks';
import { ask } from '../app/api';
import { usePath } from '../live/polled';
import { type Field, isWrittenAsJson, messageOf, type Typed } from '../live/schema';
import { Fields } from '../parts/fields';
import { Sheet } from '../parts/sheet';
import { Answer } from '../parts/states';
import { shortened } from '../parts/words';

interface KindForms {
  name: string;
  /** A worker's message without a schema has null. */
  messages: Record<string, Field[] | null>;
  signals?: string[];
}

interface Reply {
  answered: boolean;
  body?: unknown;
}

function reveal(element: Element | null): void {
  element?.scrollIntoView({ block: 'nearest' });
}

interface Props {
  to: string;
  asks?: boolean;
  /** For a signal: the run's path in the API, and the type to offer first. */
  signal?: { path: string; type: string };
}

export function ActorMessage({ to, asks, signal }: Props) {
  const kinds = usePath<KindForms[]>('/api/actors/kinds', 60_000).answer.value;
  const [name, setName] = useState(to);
  const [wanted, setWanted] = useState(signal?.type ?? '');
  const [typed, setTyped] = useState<Typed>({});
  const [reply, setReply] = useState<Reply | null>(null);
  const ofKind = kinds.value?.find(kind => name.startsWith(`${kind.name}/`));
  const forms = ofKind?.messages ?? {};
  const types = (signal && ofKind?.signals) ?? Object.keys(forms);
  const type = types.includes(wanted) ? wanted : (types[0] ?? '');
  const fields = type && (forms[type] ?? [{ name: 'body', type: 'Struct' }]);
  return (
    <Sheet
      title={signal ? `Signal ${shortened(to)}` : asks ? 'Ask an actor' : 'Send an actor a message'}
      verb={`${asks ? 'Ask' : 'Send'} ${type}`}
      isReady={!!fields && !name.endsWith('/')}
      run={async () => {
        setReply(null);
        const message = messageOf(fields || [], typed);
        const body = forms[type] ? message : message.body;
        const came = await (signal
          ? ask<Reply>('POST', `${signal.path}/signal`, { type, body })
          : ask<Reply>('POST', `/api/actors/${asks ? 'ask' : 'send'}`, { name, type, body }));
        if (!asks) return `${type} was sent to ${shortened(name)}`;
        setReply(came);
        return null;
      }}
    >
      <div class="pair">
        {!signal && (
          <label class="field">
            <span>Actor</span>
            <input
              value={name}
              autocomplete="off"
              spellcheck={false}
              onInput={event => setName(event.currentTarget.value)}
            />
          </label>
        )}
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
              <option key={one}>{one}</option>
            ))}
          </select>
        </label>
      </div>
      <Answer of={kinds}>
        {all =>
          fields ? (
            <Inputs
              fields={fields}
              prefix=""
              typed={typed}
              set={(path, text) => setTyped(before => ({ ...before, [path]: text }))}
            />
          ) : signal ? (
            <p class="hint">This workflow accepts no signals.</p>
          ) : (
            <p class="hint">The name of an actor begins with its kind: {all.map(kind => `${kind.name}/`).join(', ')}</p>
          )
        }
      </Answer>
      {reply && (
        <section class="reply" role="status" ref={reveal}>
          <h3>{reply.answered ? 'Reply' : 'No reply within 5 s'}</h3>
          {reply.answered ? (
            <Fields value={reply.body} />
          ) : (
            <p>The message was sent. Its handler may have failed, or may not reply.</p>
          )}
        </section>
      )}
    </Sheet>
  );
}

interface InputsProps {
  fields: Field[];
  prefix: string;
  typed: Typed;
  set(path: string, text: string): void;
}

function Inputs({ fields, prefix, typed, set }: InputsProps) {
  const choice = (path: string, values: string[]) => (
    <select value={typed[path] ?? ''} onChange={event => set(path, event.currentTarget.value)}>
      <option value="">default</option>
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
    return (
      // biome-ignore lint/a11y/noLabelWithoutControl: both branches give one
      <label key={path} class="field">
        <span>
          <b>{field.name}</b> {field.type}
          {isWrittenAsJson(field) && ', as JSON'}
        </span>
        {values ? (
          choice(path, values)
        ) : (
          <input
            value={typed[path] ?? ''}
            placeholder="default"
            autocomplete="off"
            spellcheck={false}
            onInput={event => set(path, event.currentTarget.value)}
          />
        )}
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
