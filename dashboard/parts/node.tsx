// In a cluster, tables and pages say on which node a thing lives. A node alone says nothing of it.

import { chosenNode } from '../app/scope';
import { health, nodeNames } from '../live/health';
import { hello } from '../live/socket';
import { Shape } from './shapes';
import type { Column } from './table';
import { printable, shortened } from './words';

export const onNode = (node: string): string => (hello.value?.clustered ? ` on ${shortened(node, 30)}` : '');

/** "mq2: ", in front of the second line of a row on a phone. */
export const nodeFirst = (node: string): string => (hello.value?.clustered ? `${shortened(node, 20)}: ` : '');

/** " on mq2" while one node is chosen. */
export const onChosenNode = (): string => (chosenNode.value === null ? '' : onNode(chosenNode.value));

/** Chooses between the whole cluster and one node, for all pages. */
export function NodeSwitch() {
  if (!hello.value?.clustered) return null;
  const nodes = health.value?.value.nodes;
  return (
    <select
      class={chosenNode.value === null ? 'node-switch' : 'node-switch on'}
      aria-label="Show nodes"
      value={chosenNode.value ?? ''}
      onChange={event => {
        chosenNode.value = event.currentTarget.value || null;
      }}
    >
      <option value="">All nodes</option>
      {nodeNames.value.map(name => (
        <option key={name} value={name}>
          {shortened(name, 30) + (nodes?.[name]?.running === false ? ' (down)' : '')}
        </option>
      ))}
    </select>
  );
}

/** Names the nodes that a merged response lacks. */
export function Incomplete({ warnings }: { warnings: string[] }) {
  if (warnings.length === 0) return null;
  return (
    <p class="hint incomplete" role="status">
      <Shape kind="trying" word="" /> Incomplete: {printable(warnings.join('; '))}.
    </p>
  );
}

export function NodeIsDown({ node }: { node: string }) {
  return (
    <span class="node-down">
      <Shape kind="bad" word="" /> {shortened(node, 30)} is down
    </span>
  );
}

export function NoLeader() {
  return (
    <span class="node-down">
      <Shape kind="bad" word="" /> no leader
    </span>
  );
}

/** Puts the column Node in front of these, which give way so much earlier on a narrow screen. */
export function withNode<Row extends { node: string; state?: string; group?: number }>(
  columns: Column<Row>[],
  width = 'minmax(96px, 1fr)',
): Column<Row>[] {
  if (!hello.value?.clustered) return columns;
  const cell = (row: Row) => {
    if (row.state !== 'down') return <span class="muted">{shortened(row.node, 30)}</span>;
    return row.group ? <NoLeader /> : <NodeIsDown node={row.node} />;
  };
  return [
    { title: 'Node', sort: 'node', width, from: 560, cell },
    ...columns.map(one => ({ ...one, from: one.from ? one.from + 120 : 0 })),
  ];
}
