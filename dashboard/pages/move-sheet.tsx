// One sheet sends messages back, moves them or parks them: changed on the way, planned first, and tried with one.

import { useState } from 'preact/hooks';
import { apiPath, ask, reasonOf } from '../app/api';
import { type PlannedMove, useMovePlan } from '../live/move-plan';
import { type Change, difference, fieldsOf, type Move, targetsOf, toldFate } from '../live/moves';
import { refresh, usePath } from '../live/polled';
import { startMove, untilOver } from '../parts/moves';
import { Sheet } from '../parts/sheet';
import { bytes, count, counted, printableText, shortened } from '../parts/words';

const ways = {
  back: { label: 'each message’s original queue', route: 'send-back', verb: 'Send back' },
  queue: { label: 'a queue', route: 'move', verb: 'Move' },
  exchange: { label: 'an exchange', route: 'move', verb: 'Move' },
  park: { label: 'the queue “parked”, to be sent back later', route: 'park', verb: 'Park' },
  again: { label: 'the end of this mailbox', route: 'move', verb: 'Send again' },
};
export type Way = keyof typeof ways;

export interface MoveProps {
  vhost: string;
  queue: string;
  way: Way;
  filter?: string;
  /** Only this message goes. With a text, its body can be edited. */
  single?: { place: number; text: string | null };
}

const plain = { autocomplete: 'off', spellcheck: false } as const;

export function MoveSheet({ vhost, queue, way: first, filter, single }: MoveProps) {
  const [way, setWay] = useState(first);
  const [target, setTarget] = useState<object | null>(null);
  const [changes, setChanges] = useState<Change[]>([]);
  const [body, setBody] = useState(single?.text ?? '');
  const [trials, setTrials] = useState(0);
  const path = apiPath('queues', vhost, queue, ways[way].route);
  const to = way === 'queue' || way === 'exchange' ? target : way === 'again' ? { queue } : {};
  const which = single ? { from: single.place, up_to: single.place } : { filter: filter ?? '' };
  const edited = single && single.text !== null && body !== single.text ? { body } : {};
  const planned = useMovePlan(path, to && { ...to, ...which, ...edited, ...fieldsOf(changes) }, trials);
  const { plan } = planned;
  const isReady = plan !== undefined && (plan.count > 0 || !plan.complete);
  const verb = `${ways[way].verb}${plan ? ` ${counted(plan.count, 'message')}${plan.complete ? '' : ' and more'}` : ''}`;
  return (
    <Sheet
      title={`${ways[way].verb} ${single ? `message ${count(single.place)}` : 'messages'} of ${shortened(queue)}`}
      {...(to ? { verb } : {})}
      isCareful
      isWide
      isReady={isReady}
      run={form => startMove(path, { ...planned.fields, rate: Number(form.get('rate')) })}
    >
      <ForFilter filter={filter} />
      <div class="pair">
        <label class="field">
          <span>To</span>
          <select
            value={way}
            onChange={event => {
              setTarget(null);
              setWay(event.currentTarget.value as Way);
            }}
          >
            {Object.entries(ways)
              .filter(([name]) => name === first || (name !== 'again' && (name !== 'park' || queue !== 'parked')))
              .map(([name, { label }]) => (
                <option key={name} value={name}>
                  {label}
                </option>
              ))}
          </select>
        </label>
        {way === 'queue' && <QueueChoice vhost={vhost} onChoice={setTarget} />}
        {way === 'exchange' && <ExchangeChoice vhost={vhost} onChoice={setTarget} />}
        {!single && <Speed />}
      </div>
      {single && single.text !== null && <BodyEditor before={single.text} body={body} onInput={setBody} />}
      <Changes changes={changes} onChange={setChanges} />
      <div class="plan">{to ? <PlanInWords planned={planned} /> : 'Choose where they go.'}</div>
      {to && !single && way !== 'park' && (
        <Trial path={path} fields={planned.fields} isReady={isReady} onDone={() => setTrials(trials + 1)} />
      )}
    </Sheet>
  );
}

export function ForFilter({ filter }: { filter: string | undefined }) {
  if (!filter) return null;
  return (
    <p>
      Only those that match <code>{shortened(filter, 200)}</code>
    </p>
  );
}

function Speed() {
  return (
    <label class="field">
      <span>How fast</span>
      <select name="rate">
        {[0, 1000, 100, 10, 1].map(rate => (
          <option key={rate} value={rate}>
            {rate === 0 ? 'as fast as the disk allows' : `${count(rate)} per second`}
          </option>
        ))}
      </select>
    </label>
  );
}

interface ChoiceProps {
  vhost: string;
  onChoice(target: object | null): void;
}

function QueueChoice({ vhost, onChoice }: ChoiceProps) {
  const [name, setName] = useState('');
  const query = `page=1&page_size=20&columns=name&name=${encodeURIComponent(name)}`;
  const found = usePath<{ items: { name: string }[] }>(`${apiPath('queues', vhost)}?${query}`, 60_000).answer.value;
  return (
    <label class="field">
      <span>Queue</span>
      <input
        {...plain}
        list="queue-names"
        maxLength={255}
        value={name}
        onInput={({ currentTarget: { value } }) => {
          setName(value);
          onChoice(value ? { queue: value } : null);
        }}
      />
      <datalist id="queue-names">
        {found.value?.items.map(one => (
          <option key={one.name} value={one.name} />
        ))}
      </datalist>
    </label>
  );
}

function ExchangeChoice({ vhost, onChoice }: ChoiceProps) {
  const [[exchange, key], setBoth] = useState(['', '']);
  const { answer } = usePath<{ name: string; internal: boolean }[]>(
    `${apiPath('exchanges', vhost)}?columns=name,internal`,
    60_000,
  );
  const set = (name: string, routingKey: string) => {
    setBoth([name, routingKey]);
    onChoice(name ? { exchange: name, routing_key: routingKey || undefined } : null);
  };
  return (
    <>
      <label class="field">
        <span>Exchange</span>
        <select value={exchange} onChange={event => set(event.currentTarget.value, key)}>
          {answer.value.value
            ?.filter(one => !one.internal)
            .map(({ name }) => (
              <option key={name} value={name}>
                {shortened(name) || 'choose one'}
              </option>
            ))}
        </select>
      </label>
      <label class="field">
        <span>Routing key</span>
        <input
          {...plain}
          placeholder="each keeps its own"
          value={key}
          onInput={event => set(exchange, event.currentTarget.value)}
        />
      </label>
    </>
  );
}

function BodyEditor({ before, body, onInput }: { before: string; body: string; onInput(text: string): void }) {
  const { head, gone, come, tail } = difference(before, body);
  return (
    <>
      <label class="field">
        <span>Body</span>
        <textarea rows={6} spellcheck={false} value={body} onInput={event => onInput(event.currentTarget.value)} />
      </label>
      {body !== before && (
        <p class="difference mono">
          {printableText(head)}
          <del>{printableText(gone)}</del>
          <ins>{printableText(come)}</ins>
          {printableText(tail)}
        </p>
      )}
    </>
  );
}

const changeWords: Record<Change['what'], string> = {
  set_fields: 'Set a field',
  remove_fields: 'Remove a field',
  set_headers: 'Set a header',
  remove_headers: 'Remove a header',
};

function Changes({ changes, onChange }: { changes: Change[]; onChange(changes: Change[]): void }) {
  const set = (old: Change, more: Partial<Change>) =>
    onChange(changes.map(one => (one === old ? { ...one, ...more } : one)));
  return (
    <div class="field">
      <span>Edit while moving</span>
      {changes.map((one, index) => (
        <div key={`${index} ${one.what}`} class="change">
          <span>{changeWords[one.what]}</span>
          <input
            {...plain}
            class="mono"
            aria-label={one.what.endsWith('fields') ? 'Field' : 'Header'}
            placeholder={one.what.endsWith('fields') ? '/customer/city' : 'name'}
            value={one.name}
            onInput={event => set(one, { name: event.currentTarget.value })}
          />
          {one.what.startsWith('set') && (
            <input
              {...plain}
              class="mono"
              aria-label="Value"
              placeholder="text, 5, true"
              value={one.value}
              onInput={event => set(one, { value: event.currentTarget.value })}
            />
          )}
          <button
            type="button"
            class="quiet"
            aria-label="Remove this change"
            onClick={() => onChange(changes.filter(other => other !== one))}
          >
            ×
          </button>
        </div>
      ))}
      <div class="acts">
        {(Object.keys(changeWords) as Change['what'][]).map(what => (
          <button key={what} type="button" onClick={() => onChange([...changes, { what, name: '', value: '' }])}>
            {changeWords[what]}
          </button>
        ))}
      </div>
    </div>
  );
}

function PlanInWords({ planned: { plan, fault } }: { planned: PlannedMove }) {
  if (!plan) return fault ? <p class="fault">{fault}</p> : <p class="muted">Counting…</p>;
  const { largest, others } = targetsOf(plan);
  return (
    <>
      {largest.map(one => (
        <p key={one.name}>
          <b>{one.name}</b> {one.isMany ? 'get' : 'gets'} {counted(one.count, 'message')}
        </p>
      ))}
      {others > 0 && <p>Others get {counted(others, 'message')}</p>}
      {plan.kept > 0 && (
        <p class="stays">
          {counted(plan.kept, 'message')} would stay; {shortened(plan.why ?? '', 200)}
        </p>
      )}
      <p class="muted">
        {plan.count === 0
          ? 'No message would go.'
          : `${bytes(plan.bytes)}; ${plan.moved_before === 0 ? 'none' : count(plan.moved_before)} of them sent back or moved before. You can stop at any time without losing or duplicating messages.`}
        {!plan.complete && ' The queue is too long to count completely.'}
      </p>
    </>
  );
}

function Trial({ path, fields, isReady, onDone }: { path: string; fields: object; isReady: boolean; onDone(): void }) {
  const waiting = 'Waiting for the result…';
  const [told, setTold] = useState('');
  const run = async () => {
    setTold(waiting);
    setTold(
      await ask<Move>('POST', path, { ...fields, try: true })
        .then(untilOver)
        .then(toldFate, reasonOf),
    );
    onDone();
    refresh();
  };
  return (
    <p class="trial">
      <button type="button" disabled={!isReady || told === waiting} onClick={run}>
        Try with one
      </button>
      <span role="status">{told}</span>
    </p>
  );
}
