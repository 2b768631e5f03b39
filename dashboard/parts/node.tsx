// In a cluster, tables and pages say on which node a thing lives. A node alone says nothing of it.

import { hello } from '../live/socket';
import { Shape } from './shapes';
import type { Column } from './table';
import { shortened } from './words';

export const onNode = (node: string): string => (hello.value?.clustered ? ` on ${shortened(node, 30)}` : '');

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
): Column<Row>[] {
  if (!hello.value?.clustered) return columns;
  const cell = (row: Row) => {
    if (row.state !== 'down') return <span class="muted">{shortened(row.node, 30)}</span>;
    return row.group ? <NoLeader /> : <NodeIsDown node={row.node} />;
  };
  return [
    { title: 'Node', sort: 'node', width: 'minmax(104px, 1fr)', from: 720, cell },
    ...columns.map(one => ({ ...one, from: one.from ? one.from + 120 : 0 })),
  ];
}
