// These sheets make a queue, publish a message, and take one.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { go, link } from '../app/router';
import { openVhosts } from '../app/session';
import { bodyOf, type Message } from '../live/message';
import { usePath } from '../live/polled';
import type { QueueRow } from '../live/queue';
import { Sheet } from '../parts/sheet';
import { bytes, printableText, shortened } from '../parts/words';
import { headersOf } from './headers';
import { Destination, type Plan } from './route';

const types: [string, string][] = [
  ['classic', 'For general use.'],
  ['quorum', 'Drops or dead-letters a message after 20 failed deliveries.'],
  ['stream', 'Messages are retained, and any number of readers can read from any offset.'],
];

/** A number of a form, or nothing where the field is empty. */
const numberOf = (fields: FormData, name: string): number | undefined => {
  const text = String(fields.get(name) ?? '').trim();
  return text === '' ? undefined : Number(text);
};

export function NewQueue({ vhost }: { vhost: string | null }) {
  const [name, setName] = useState('');
  const [type, setType] = useState('classic');
  const [where, setWhere] = useState(vhost ?? openVhosts.value[0] ?? '/');
  return (
    <Sheet
      title="New queue"
      verb="Create"
      isReady={name !== ''}
      run={async fields => {
        const given = String(fields.get('arguments') ?? '').trim();
        const seconds = numberOf(fields, 'ttl');
        const wanted: Record<string, unknown> = {
          'x-queue-type': type,
          'x-max-length': numberOf(fields, 'length'),
          'x-message-ttl': seconds === undefined ? undefined : seconds * 1000,
          'x-dead-letter-exchange': String(fields.get('dead') ?? '') || undefined,
          ...(given ? (JSON.parse(given) as object) : {}),
        };
        await ask('PUT', apiPath('queues', where, name), { durable: true, arguments: wanted });
        go(link('queues', where, name));
        return `${shortened(name)} was created`;
      }}
    >
      {openVhosts.value.length > 1 && (
        <label class="field">
          <span>Virtual host</span>
          <select value={where} onChange={event => setWhere(event.currentTarget.value)}>
            {openVhosts.value.map(one => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </label>
      )}
      <label class="field">
        <span>Name</span>
        <input
          value={name}
          autocomplete="off"
          spellcheck={false}
          onInput={event => setName(event.currentTarget.value)}
        />
      </label>
      <fieldset class="options">
        <legend>Type</legend>
        {types.map(([value, what]) => (
          <label key={value}>
            <input type="radio" name="type" checked={type === value} onChange={() => setType(value)} />
            <b>{value}</b>
            <span>{what}</span>
          </label>
        ))}
      </fieldset>
      {type !== 'stream' && (
        <div class="pair">
          <label class="field">
            <span>Maximum number of messages</span>
            <input name="length" type="number" min="0" placeholder="no limit" />
          </label>
          <label class="field">
            <span>Message TTL, in seconds</span>
            <input name="ttl" type="number" min="0" placeholder="never" />
          </label>
          <label class="field">
            <span>Dead-letter exchange</span>
            <input name="dead" placeholder="none" autocomplete="off" spellcheck={false} />
          </label>
        </div>
      )}
      <label class="field">
        <span>Other arguments, as JSON</span>
        <input
          name="arguments"
          class="mono"
          placeholder='{"x-single-active-consumer": true}'
          autocomplete="off"
          spellcheck={false}
        />
      </label>
    </Sheet>
  );
}

interface Sent {
  exchange: string;
  key: string;
  type: string;
  headers: string;
  properties: string;
  body: string;
}

// The node takes each property as a text, the numbers too.
function messageOf(form: Sent): object {
  const given = Object.entries(headersOf(form.properties)).map(([name, value]) => [name, String(value)]);
  return {
    properties: {
      delivery_mode: 2,
      content_type: form.type || undefined,
      ...Object.fromEntries(given),
      headers: headersOf(form.headers),
    },
    routing_key: form.key,
    payload: form.body,
    payload_encoding: 'string',
  };
}

// The last ten stay in this tab's memory, and nowhere else.
const lastSent: Sent[] = [];

/** Publishes one message. Without a name, the exchange is the default one, which takes a queue's name as the key. */
export function Publish({ vhost, exchange, routingKey }: { vhost: string; exchange: string; routingKey: string }) {
  const [form, setForm] = useState<Sent>({
    exchange,
    key: routingKey,
    type: 'application/json',
    headers: '',
    properties: '',
    body: '',
  });
  const set = (change: Partial<Sent>) => setForm({ ...form, ...change });
  const { value: exchanges } = usePath<{ name: string }[]>(`${apiPath('exchanges', vhost)}?columns=name`, 60_000).answer
    .value;
  return (
    <Sheet
      title={`Publish a message${vhost === '/' ? '' : ` in ${shortened(vhost, 40)}`}`}
      verb="Publish"
      isWide
      run={async () => {
        const path = apiPath('exchanges', vhost, form.exchange || 'amq.default', 'publish');
        const message = messageOf(form);
        const plan = await ask<Plan>('POST', `${path}?plan`, message);
        const { routed } = await ask<{ routed: boolean }>('POST', path, message);
        lastSent.unshift(form);
        lastSent.length = Math.min(lastSent.length, 10);
        if (!routed) throw new Error('Unroutable: no binding matches this key, so the message was dropped');
        const reached = form.exchange ? plan.queues.filter(Boolean).join(', ') : form.key;
        return reached && plan.by_chance.length === 0
          ? `Routed to ${shortened(reached, 120)}`
          : `Published to ${shortened(form.exchange)}`;
      }}
    >
      {lastSent.length > 0 && (
        <label class="field">
          <span>Recent messages</span>
          <select
            onChange={event => {
              const chosen = lastSent[Number(event.currentTarget.value)];
              if (chosen) setForm(chosen);
            }}
          >
            <option value="">choose one of the last {lastSent.length}</option>
            {lastSent.map((one, index) => (
              <option key={`${index} ${one.key}`} value={index}>
                {shortened(`${one.exchange || 'default exchange'}, ${one.key}: ${one.body}`, 80)}
              </option>
            ))}
          </select>
        </label>
      )}
      <div class="pair">
        <label class="field">
          <span>Exchange</span>
          <select value={form.exchange} onChange={event => set({ exchange: event.currentTarget.value })}>
            {[...new Set(['', form.exchange, ...(exchanges ?? []).map(one => one.name)])].map(name => (
              <option key={name} value={name}>
                {name === '' ? 'default: the key is a queue’s name' : shortened(name, 60)}
              </option>
            ))}
          </select>
        </label>
        <label class="field">
          <span>Routing key</span>
          <input
            value={form.key}
            autocomplete="off"
            spellcheck={false}
            onInput={event => set({ key: event.currentTarget.value })}
          />
        </label>
      </div>
      <label class="field">
        <span>Body</span>
        <textarea
          data-first
          rows={8}
          value={form.body}
          spellcheck={false}
          onInput={event => set({ body: event.currentTarget.value })}
        />
      </label>
      <div class="pair">
        <label class="field">
          <span>Content type</span>
          <input value={form.type} autocomplete="off" onInput={event => set({ type: event.currentTarget.value })} />
        </label>
        <label class="field">
          <span>Headers, one per line</span>
          <textarea
            rows={2}
            placeholder="name: value"
            value={form.headers}
            spellcheck={false}
            onInput={event => set({ headers: event.currentTarget.value })}
          />
        </label>
        <label class="field">
          <span>Properties, one per line</span>
          <textarea
            rows={2}
            placeholder="priority: 5"
            value={form.properties}
            spellcheck={false}
            onInput={event => set({ properties: event.currentTarget.value })}
          />
        </label>
      </div>
      <Destination tried={{ vhost, exchange: form.exchange, key: form.key, headers: form.headers }} />
    </Sheet>
  );
}

interface Taken {
  exchange: string;
  routing_key: string;
  payload_bytes: number;
  payload: string;
  payload_encoding: 'string' | 'base64';
  properties: Record<string, unknown>;
}

export function TakeOne({ queue }: { queue: QueueRow }) {
  const [taken, setTaken] = useState<Taken | null>(null);
  if (taken) {
    const body = bodyOf({ ...taken, place: 0, type: '', content_type: '', message_id: '' } satisfies Message);
    return (
      <Sheet title={`Taken from ${shortened(queue.name)}`} isWide>
        <p>
          {bytes(taken.payload_bytes)}, published to {shortened(taken.exchange) || 'the default exchange'} with the key{' '}
          {shortened(taken.routing_key) || '(none)'}. It is no longer in the queue.
        </p>
        <pre>{printableText(body.text)}</pre>
        {Object.keys(taken.properties).length > 0 && (
          <pre>{printableText(JSON.stringify(taken.properties, null, 2))}</pre>
        )}
      </Sheet>
    );
  }
  return (
    <Sheet
      title={`Take a message from ${shortened(queue.name)}`}
      verb="Take one message"
      isDangerous
      run={async () => {
        const [first] = await ask<Taken[]>('POST', apiPath('queues', queue.vhost, queue.name, 'get'), {
          count: 1,
          ackmode: 'ack_requeue_false',
          encoding: 'auto',
        });
        if (!first) throw new Error('The queue is now empty');
        setTaken(first);
        return null;
      }}
    >
      <p>
        The oldest ready message is shown here and permanently removed. To view it without removing it, open it in the
        list.
      </p>
    </Sheet>
  );
}
