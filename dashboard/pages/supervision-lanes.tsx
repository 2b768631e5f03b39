// In a cluster, each node has a lane of the picture: a heading, and a grey cover while the node does not respond.

import { count, counted, printable } from '../parts/words';
import type { Layout } from '../picture/layout';
import { type Supervisor, type Tree, totalOf } from '../picture/tree';

export const laneHeadHeight = 26;

interface Props {
  trees: readonly Tree[];
  layout: Layout;
}

function placeOf(layout: Layout, index: number) {
  const lane = layout.lanes[index];
  return lane ? { left: `${lane.x}px`, width: `${lane.width}px` } : { left: 0, right: 0 };
}

function stateOf({ node, outage, root }: Tree, top: Supervisor, isShort: boolean): string {
  if (outage?.status === 503) return root && !isShort ? 'down, last picture' : 'down';
  if (outage) return outage.reason;
  const part = top.parts.find(one => one.node === node);
  const total = part ? totalOf(part) : 0;
  return !root ? '…' : isShort ? count(total) : counted(total, 'actor');
}

export function LaneHeads({ trees, top, layout }: Props & { top: Supervisor }) {
  if (trees.length < 2 && !trees[0]?.outage) return null;
  return (
    <ul class="lanes" aria-label="Nodes">
      {trees.map((tree, index) => (
        <li
          key={tree.node}
          class={tree.outage ? 'down' : ''}
          title={tree.outage?.reason}
          style={placeOf(layout, index)}
        >
          <b>{printable(tree.node)}</b> {stateOf(tree, top, layout.isStacked && trees.length > 1)}
        </li>
      ))}
    </ul>
  );
}

export function Outages({ trees, layout }: Props) {
  return (
    <>
      {trees.map((tree, index) => tree.outage && <i key={tree.node} class="outage" style={placeOf(layout, index)} />)}
    </>
  );
}
