// Kafka's consumer groups: their members, their lag, and resetting their offsets.

import { useState } from 'preact/hooks';
import { apiPath, ask } from '../app/api';
import { go, link, names } from '../app/router';
import { may } from '../app/session';
import { isUtc } from '../app/settings';
import { usePath, usePoll } from '../live/polled';
import { Open } from '../parts/act';
import { figureColumn, Strip } from '../parts/figures';
import { onNode } from '../parts/node';
import { openSheet, Sheet } from '../parts/sheet';
import { Answer, Empty } from '../parts/states';
import { count, counted, duration, shortened } from '../parts/words';
import { known, ListPage, type Named, SortedTable, Summary, textColumn } from './topic-parts';

/** The lag is null without a committed offset, or while a partition is unavailable. */
interface Lag {
  lag: number | null;
  lag_ms: number | null;
}

export interface Group extends Named, Lag {
  node: string;
  state: string;
  member_count: number;
  topics: (Lag & { name: string })[];
}

interface Position extends Lag {
  topic: string;
  partition: number;
  committed_offset: number | null;
  end_offset: number | null;
  member: string | null;
}

interface GroupDetail extends Group {
  partitions: Position[];
  members: { id: string; host: string }[];
}

const lagColumns = [figureColumn('Lag, records', 'lag', 96), figureColumn('Lag, time', 'lag_ms', 76, duration)];
const partitionOf = (row: Position) => `${row.topic}-${row.partition}`;

export function Groups() {
  return (
    <ListPage<Group>
      what="consumer-groups"
      label="Consumer groups"
      columns={[
        textColumn('Topics', '', row => row.topics.map(one => one.name).join(', ')),
        textColumn('State', 'state', row => row.state),
        figureColumn('Members', 'member_count', 76),
        ...lagColumns,
      ]}
      phone={row => ({
        title: shortened(row.name, 34),
        figure: `lag ${known(row.lag)}`,
        detail: `${row.state}, ${counted(row.member_count, 'member')}`,
      })}
      empty={
        <Empty title="No consumer group yet">
          <p>A group appears when a Kafka consumer joins it or commits an offset.</p>
        </Empty>
      }
    />
  );
}

export function GroupPage() {
  const [, vhost = '', name = ''] = names.value;
  const path = apiPath('consumer-groups', vhost, name);
  const answer = usePath<GroupDetail>(path, 2000).answer.value;
  const mayChange = may('read', vhost, `group:${name}`);
  const hrefOf = (row: Position) => `${link('streams', vhost, partitionOf(row))}?offset=${row.committed_offset ?? 0}`;
  return (
    <Answer of={answer}>
      {group => (
        <>
          <div class="title">
            <div>
              <h1>{shortened(name, 100)}</h1>
              <p class="muted">
                A consumer group{vhost !== '/' && ` in ${shortened(vhost, 40)}`}
                {onNode(group.node)}.
                {mayChange && group.member_count > 0 && ' To reset its offsets, stop its consumers.'}
              </p>
            </div>
            {mayChange && group.member_count === 0 && (
              <div class="acts">
                <Open run={() => openSheet(<Reset group={group} path={`${path}/reset-offsets`} />)}>
                  Reset offsets…
                </Open>
                <Open kind="no" run={() => openSheet(<Delete name={name} path={path} />)}>
                  Delete…
                </Open>
              </div>
            )}
          </div>
          <Strip
            figures={{
              state: group.state,
              'lag, records': known(group.lag),
              'lag, time': known(group.lag_ms, duration),
            }}
          />
          <Summary
            titles={['Member', 'Host', 'Partitions']}
            rows={group.members.map(one => [
              shortened(one.id),
              one.host,
              count(group.partitions.filter(row => row.member === one.id).length),
            ])}
          />
          <SortedTable<Position>
            label="Partitions"
            of={{ ...answer, value: group.partitions, error: null }}
            columns={[
              textColumn('Partition', 'topic', row => <a href={hrefOf(row)}>{shortened(partitionOf(row), 30)}</a>),
              textColumn('Member', 'member', row => shortened(row.member ?? '–', 30)),
              figureColumn('Committed', 'committed_offset', 96),
              figureColumn('End offset', 'end_offset', 96),
              ...lagColumns,
            ]}
            hrefOf={hrefOf}
            textOf={partitionOf}
            phone={row => ({
              title: shortened(partitionOf(row), 34),
              figure: `lag ${known(row.lag)}`,
              detail: `committed ${known(row.committed_offset)} of ${known(row.end_offset)}`,
            })}
            empty={<Empty title="No committed offset yet" />}
          />
        </>
      )}
    </Answer>
  );
}

interface Plan {
  partitions: { previous_offset: number | null; committed_offset: number }[];
}

function Reset({ group, path }: { group: Group; path: string }) {
  const [topic, setTopic] = useState('');
  const [to, setTo] = useState('earliest');
  const [text, setText] = useState('');
  const needsValue = to === 'offset' || to === 'time';
  const value = to === 'time' ? Date.parse(`${text}${isUtc.value ? 'Z' : ''}`) : text;
  const body = { ...(topic && { topic }), ...(needsValue ? { [to]: value } : { to }) };
  const { value: plan, error } = usePoll(
    needsValue && !text ? null : signal => ask<Plan>('POST', `${path}?plan`, body, { signal }),
    JSON.stringify(body),
    30_000,
  ).answer.value;
  const steps = plan?.partitions.map(one => one.committed_offset - (one.previous_offset ?? one.committed_offset)) ?? [];
  const moved = (sign: number) =>
    counted(
      steps.reduce((sum, step) => sum + Math.max(0, sign * step), 0),
      'record',
    );
  return (
    <Sheet
      title={`Reset the offsets of ${shortened(group.name)}`}
      verb="Reset"
      isDangerous
      isReady={!!plan}
      run={async () => {
        await ask('POST', path, body);
        return 'The offsets were reset';
      }}
    >
      <label class="field">
        <span>Topic</span>
        <select value={topic} onChange={event => setTopic(event.currentTarget.value)}>
          <option value="">all topics</option>
          {group.topics.map(one => (
            <option key={one.name}>{one.name}</option>
          ))}
        </select>
      </label>
      <label class="field">
        <span>Reset to</span>
        <select
          value={to}
          onChange={event => {
            setTo(event.currentTarget.value);
            setText('');
          }}
        >
          {['earliest', 'latest', 'offset', 'time'].map(one => (
            <option key={one}>{one}</option>
          ))}
        </select>
      </label>
      {needsValue && (
        <label class="field" key={to}>
          <span>{to === 'time' ? `Time${isUtc.value ? ', UTC' : ''}` : 'Offset in each partition'}</span>
          <input
            type={to === 'time' ? 'datetime-local' : 'number'}
            step={1}
            onInput={event => setText(event.currentTarget.value)}
          />
        </label>
      )}
      <p class={error ? 'fault' : ''} role="status">
        {error?.reason ?? (plan && `The group reads ${moved(-1)} again, and skips ${moved(1)}.`)}
      </p>
    </Sheet>
  );
}

function Delete({ name, path }: { name: string; path: string }) {
  return (
    <Sheet
      title={`Delete the consumer group ${shortened(name)}`}
      verb="Delete it"
      isDangerous
      run={async () => {
        await ask('DELETE', path);
        go('/consumer-groups');
        return `${shortened(name)} was deleted`;
      }}
    >
      <p>Its committed offsets are discarded. This cannot be undone.</p>
    </Sheet>
  );
}
