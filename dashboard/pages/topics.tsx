// Kafka's topics: their partitions, and how far behind their consumer groups and feeds are.

import { apiPath } from '../app/api';
import { link, names } from '../app/router';
import { usePath } from '../live/polled';
import { figureColumn, rateColumn, Strip } from '../parts/figures';
import { NoLeader } from '../parts/node';
import { Answer, Command, Empty } from '../parts/states';
import { bytes, count, counted, printable, rate, shortened } from '../parts/words';
import type { Group } from './consumer-groups';
import { known, ListPage, type Named, SortedTable, Summary, textColumn } from './topic-parts';

interface Partition {
  partition: number;
  name: string;
  leader: string | null;
  replicas: string[];
  online: string[];
  start_offset: number | null;
  end_offset: number | null;
  bytes: number;
  problem: string | null;
}

interface Topic extends Named {
  state: string;
  partition_count: number;
  records: number;
  bytes: number;
  publish_rate: number;
  config: Record<string, string>;
}

interface TopicDetail extends Topic {
  partitions: Partition[];
  feeds: { destination: string; lag: number | null }[];
}

export function Topics() {
  return (
    <ListPage<Topic>
      what="topics"
      label="Topics"
      columns={[
        textColumn('State', 'state', row => (
          <span class={row.state === 'running' ? 'muted' : 'fault'}>{row.state}</span>
        )),
        figureColumn('Partitions', 'partition_count', 76),
        figureColumn('Feeds', 'feed_count', 56, count, 700),
        rateColumn('In/s', 'publish_rate'),
        figureColumn('Records', 'records', 96),
        figureColumn('Size', 'bytes', 60, bytes),
      ]}
      phone={row => ({
        title: shortened(row.name, 34),
        figure: bytes(row.bytes),
        detail: `${row.state}, ${counted(row.partition_count, 'partition')}, ${counted(row.records, 'record')}`,
      })}
      empty={
        <Empty title="No topic yet">
          <p>A topic retains records in partitions, for Kafka and AMQP clients.</p>
          <Command text="posthorn topics create orders --partitions 3" />
        </Empty>
      }
    />
  );
}

export function TopicPage() {
  const [, vhost = '', name = ''] = names.value;
  const answer = usePath<TopicDetail>(apiPath('topics', vhost, name), 2000).answer.value;
  const { value: groups = [] } = usePath<Group[]>(apiPath('consumer-groups', vhost), 2000).answer.value;
  const readers = groups.flatMap(group =>
    group.topics
      .filter(one => one.name === name)
      .map(one => [
        <a key="name" href={link('consumer-groups', vhost, group.name)}>
          {shortened(group.name, 40)}
        </a>,
        'consumer group',
        known(one.lag),
      ]),
  );
  const hrefOf = (row: Partition) => link('streams', vhost, row.name);
  const troubled = answer.value?.partitions.find(one => one.problem);
  return (
    <Answer of={answer}>
      {topic => (
        <>
          <div class="title">
            <div>
              <h1>{shortened(name, 100)}</h1>
              <p class="muted">
                A topic{vhost !== '/' && ` in ${shortened(vhost, 40)}`}
                {Object.entries(topic.config).map(one => `, ${shortened(one.join('='))}`)}.{' '}
                <a href={link('exchanges', vhost, name)}>Publish, bind or delete</a>
              </p>
              {troubled && <p class="fault">{printable(troubled.problem!)}</p>}
            </div>
          </div>
          <Strip
            figures={{
              records: count(topic.records),
              'in per second': rate(topic.publish_rate),
              size: bytes(topic.bytes),
            }}
          />
          <Summary
            titles={['Reader', 'Kind', 'Lag, records']}
            rows={[...readers, ...topic.feeds.map(one => [shortened(one.destination, 40), 'feed', known(one.lag)])]}
          />
          <SortedTable<Partition>
            label="Partitions"
            of={{ ...answer, value: topic.partitions, error: null }}
            columns={[
              textColumn('Partition', 'partition', row => <a href={hrefOf(row)}>{shortened(row.name, 30)}</a>),
              textColumn('Leader', 'leader', row => (row.leader ? shortened(row.leader, 30) : <NoLeader />)),
              textColumn('Replicas', '', row =>
                row.replicas.map(one => shortened(one, 30) + (row.online.includes(one) ? '' : ' (down)')).join(', '),
              ),
              figureColumn('Start offset', 'start_offset', 96),
              figureColumn('End offset', 'end_offset', 96),
              figureColumn('Size', 'bytes', 60, bytes),
            ]}
            hrefOf={hrefOf}
            textOf={row => row.name}
            phone={row => ({
              title: shortened(row.name, 34),
              figure: bytes(row.bytes),
              detail: row.leader ? `offsets ${known(row.start_offset)} to ${known(row.end_offset)}` : <NoLeader />,
            })}
            empty={null}
          />
        </>
      )}
    </Answer>
  );
}
