// The panel of a Kafka topic in the tree: its partitions on one node, and its neighbours in the flow map.

import { link } from '../app/link';
import { usePath } from '../live/polled';
import { Stale } from '../parts/states';
import { count, printable, rate } from '../parts/words';
import { ownName, pathOn, type Topic } from '../picture/tree';
import type { Box, Edge } from './flow-layout';
import { choose } from './supervision-address';

const readers: Record<string, string> = { consumer: 'Consumers', consumer_group: 'Consumer groups' };

export function TopicFacts({ topic: { vhost, name, partitions }, node }: { topic: Topic; node: string }) {
  const query = new URLSearchParams({ role: 'topic', name });
  const map = usePath<{ boxes: Box[]; edges: Edge[] }>(`/api/flow?${query}`, 2000).answer.value;
  const { boxes = [], edges = [] } = map.value ?? {};
  const own = boxes.findIndex(box => box.role === 'topic' && box.name === name && box.vhost === vhost);
  const neighbours = edges
    .filter(edge => edge.from === own || edge.to === own)
    .map(edge => {
      const box = boxes[edge.to === own ? edge.from : edge.to]!;
      return { box, edge, title: edge.to === own ? 'Producers' : (readers[box.role] ?? 'Feeds') };
    });
  return (
    <>
      <Stale of={map} />
      <section>
        <h3>Partitions on this node</h3>
        <p>
          {partitions?.map(path => (
            <span key={path}>
              <button type="button" class="link" onClick={() => choose(pathOn(node, path))}>
                {ownName(path)}
              </button>{' '}
            </span>
          ))}
        </p>
      </section>
      {['Producers', 'Feeds', ...Object.values(readers)].map(title => {
        const rows = neighbours.filter(one => one.title === title);
        return (
          rows.length > 0 && (
            <section key={title} aria-label={title}>
              <h3>{title}</h3>
              <dl>
                {rows.map(({ box, edge }) => (
                  <div key={edge.from + edge.to}>
                    <dt class="name">{printable(box.name ?? box.pattern!)}</dt>
                    <dd>
                      {rate(edge.rate)}/s{box.role === 'consumer_group' && `, ${count(box.waiting)} behind`}
                    </dd>
                  </div>
                ))}
              </dl>
            </section>
          )
        );
      })}
      <p>
        <a href={link('topics', vhost, name)}>Open the topic</a> · <a href={`/flow?${query}`}>Show its flow</a>
      </p>
    </>
  );
}
