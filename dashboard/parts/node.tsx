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

export function nodeColumn<Row extends { node: string; state?: string }>(): Column<Row>[] {
  const cell = (row: Row) =>
    row.state === 'down' ? <NodeIsDown node={row.node} /> : <span class="muted">{shortened(row.node, 30)}</span>;
  return hello.value?.clustered ? [{ title: 'Node', sort: 'node', width: 'minmax(104px, 1fr)', cell }] : [];
}
