// One message, with all that is known of it and what can be done to it.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { link } from '../app/router';
import { bodyOf, deathWord, editableText, type Message, neverArrived, stateWord } from '../live/message';
import { actorLabel } from '../live/names';
import { usePath } from '../live/polled';
import type { Consumer } from '../live/queue';
import { Act } from '../parts/act';
import { StackTrace } from '../parts/failure';
import { openSheet } from '../parts/sheet';
import { say } from '../parts/toasts';
import { bytes, count, duration, printable, printableText, shortened, summaryOf } from '../parts/words';
import { MoveSheet, type Way } from './move-sheet';

const wholeMax = 1 << 20;

interface Props {
  vhost: string;
  queue: string;
  message: Message;
}

const pathOf = ({ vhost, queue, message }: Props) => apiPath('messages', vhost, queue, `${message.place}`);

export function EditAndSend(props: Props & { way: Way }) {
  const run = async () => {
    const whole = await ask<Message>('GET', pathOf(props));
    const single = { place: whole.place, text: editableText(whole) };
    openSheet(<MoveSheet vhost={props.vhost} queue={props.queue} way={props.way} single={single} />);
    return '';
  };
  return <Act run={run}>Edit, send again…</Act>;
}

export function MessageFacts(props: Props & { mayMove: boolean }) {
  const [whole, setWhole] = useState<Message | null>(null);
  const message = whole ?? props.message;
  const body = bodyOf(message);
  const readWhole = async () => {
    setWhole(await ask<Message>('GET', pathOf(props)));
    return '';
  };
  const handledBy = message.properties?.headers?.['x-handled-by'];
  return (
    <>
      {message.death && (
        <div class="why">
          <b>{message.death.text ? printable(summaryOf(message.death.text)) : deathWord(message.death.reason)}</b>
          {!!message.death.queue && (
            <p>
              {neverArrived(message.death.reason) ? 'Meant for' : 'Dead-lettered from'}{' '}
              {shortened(actorLabel(message.death.queue), 60)}.
            </p>
          )}
          {!!handledBy && handledBy !== message.death.queue && (
            <p>The run {shortened(`${handledBy}`, 60)} has handled this failure.</p>
          )}
          {handledBy === message.death.queue && <p>The actor has handled the timeout of its ask instead.</p>}
          <StackTrace text={message.death.text} />
        </div>
      )}
      {message.state === 'held' && <Holder vhost={props.vhost} id={message.consumer_id} />}
      <section>
        <h3>
          <span>Body</span>
          <span>
            {body.kind}, {bytes(message.payload_bytes)}
          </span>
        </h3>
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: who has no mouse scrolls it with the keys */}
        <pre tabIndex={0}>{message.payload_bytes === 0 ? '(empty)' : printableText(body.text)}</pre>
        {body.cutAt > 0 && <p class="hint">These are the first {bytes(body.cutAt)}.</p>}
        <div class="acts">
          {props.mayMove && message.state !== 'held' && !handledBy && (
            <EditAndSend {...props} way={message.death ? 'back' : 'again'} />
          )}
          {body.cutAt > 0 && !whole && message.payload_bytes <= wholeMax && <Act run={readWhole}>Show all</Act>}
          <button type="button" onClick={event => copy(body.text, event.currentTarget)}>
            Copy
          </button>
          <a class="button" href={`${pathOf(props)}/body`} download>
            Save
          </a>
        </div>
      </section>
      <dl class="facts">
        {factsOf(message).map(([name, value]) => (
          <div key={name}>
            <dt>{shortened(name, 40)}</dt>
            <dd>{shortened(value, 400)}</dd>
          </div>
        ))}
      </dl>
    </>
  );
}

/** Browsers give the clipboard to safe pages only; on others, the body is selected. */
function copy(text: string, button: HTMLElement): void {
  const shown = button.closest('section')?.querySelector('pre');
  if (navigator.clipboard) void navigator.clipboard.writeText(text).then(() => say('Copied'));
  else if (shown) getSelection()?.selectAllChildren(shown);
}

function factsOf(message: Message): [string, string][] {
  const { headers, ...properties } = message.properties ?? {};
  const facts: [string, unknown][] = [
    ['exchange', message.exchange || 'default'],
    ['key', message.routing_key],
    ['state', stateWord(message)],
    ['age', message.age_ms === undefined ? '' : duration(message.age_ms)],
    ['failures', message.failures ? count(message.failures) : ''],
    ...Object.entries({ ...properties, type: message.type_name ?? message.type }).map(
      ([name, value]): [string, unknown] => [name.replace('_', ' '), value],
    ),
    // The box above the body tells of its death.
    ...Object.entries(headers ?? {}).filter(([name]) => !/^x-(first|last)-death-/.test(name)),
  ];
  return facts
    .filter(([, value]) => value !== '')
    .map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)]);
}

function Holder({ vhost, id }: { vhost: string; id: number | undefined }) {
  const consumers = usePath<Consumer[]>(apiPath('consumers', vhost), 10_000).answer.value.value;
  const client = consumers?.find(one => one.id === id)?.channel_details;
  if (!client) return <p>Delivered to a client, and not yet acknowledged.</p>;
  return (
    <p>
      Delivered to {shortened(client.user, 30)} at{' '}
      <a href={link('connections', client.connection_name)}>
        {client.peer_host}:{client.peer_port}
      </a>
      , and not yet acknowledged.
    </p>
  );
}
