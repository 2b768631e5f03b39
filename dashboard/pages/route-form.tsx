// Asks for a key and headers, shows where such a message would go, and publishes it if one wishes.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { address, setQuery } from '../app/router';
import { may } from '../app/session';
import { Act } from '../parts/act';
import { shortened } from '../parts/words';
import { headersOf } from './headers';
import { RoutePicture } from './route';

interface Props {
  exchange: { vhost: string; name: string; internal: boolean; binding_count: number };
  children?: ComponentChildren;
}

export function TryRoute({ exchange: { vhost, name, internal, binding_count }, children }: Props) {
  const key = address.value.query.get('key') ?? '';
  const headers = address.value.query.get('headers') ?? '';
  const [payload, setPayload] = useState('');
  const mayPublish = !internal && may('write', vhost, name || 'amq.default');
  async function publish(): Promise<string> {
    const { routed } = await ask<{ routed: boolean }>(
      'POST',
      apiPath('exchanges', vhost, name || 'amq.default', 'publish'),
      {
        properties: { delivery_mode: 2, headers: headersOf(headers) },
        routing_key: key,
        payload,
        payload_encoding: 'string',
      },
    );
    return `Published to ${shortened(name) || 'the default exchange'}${routed ? '' : ', and dropped as unroutable'}`;
  }
  return (
    <section class="asks tried" aria-label="Where would a message go?">
      {children}
      <label class="field">
        <span>With the key</span>
        <input
          value={key}
          placeholder="none"
          autocomplete="off"
          spellcheck={false}
          onInput={event => setQuery({ key: event.currentTarget.value })}
        />
      </label>
      <label class="field">
        <span>And the headers</span>
        <textarea
          rows={1}
          value={headers}
          placeholder="name: value"
          spellcheck={false}
          onInput={event => setQuery({ headers: event.currentTarget.value })}
        />
      </label>
      {mayPublish && (
        <>
          <label class="field">
            <span>And the body</span>
            <input
              value={payload}
              placeholder="empty"
              autocomplete="off"
              spellcheck={false}
              onInput={event => setPayload(event.currentTarget.value)}
            />
          </label>
          <Act run={publish}>Publish this one</Act>
        </>
      )}
      <RoutePicture key={`${vhost} ${name} ${binding_count}`} tried={{ vhost, exchange: name, key, headers }} />
    </section>
  );
}
