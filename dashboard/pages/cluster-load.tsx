// The load of the nodes on the page Nodes.

import { useEffect, useState } from 'preact/hooks';
import { chosenNode } from '../app/scope';
import type { Metric } from '../live/history';
import { hello } from '../live/socket';
import { HistoryCharts, metrics, Spark, usePoints } from '../parts/history';
import { shortened } from '../parts/words';

export function LoadFigures({ node }: { node: string }) {
  return (
    <dl class="strip load">
      {(['cpu_percent', 'in', 'out', 'depth'] as const).map(metric => (
        <LoadFigure key={metric} node={node} metric={metric} />
      ))}
    </dl>
  );
}

function LoadFigure({ node, metric }: { node: string; metric: Metric }) {
  const points = usePoints({ of: 'node', name: node }, metric);
  const [label, format] = metrics[metric];
  const now = points.at(-1);
  return (
    <div>
      <dd>
        <Spark points={points} metric={metric} />
        {now == null ? '–' : format(now)}
      </dd>
      <dt>{label}</dt>
    </div>
  );
}

export function LoadCharts({ nodes }: { nodes: string[] }) {
  const [picked, pick] = useState<string | null>(null);
  useEffect(() => pick(null), [chosenNode.value]);
  const node = [picked, chosenNode.value, hello.value?.node].find(one => one && nodes.includes(one)) ?? nodes[0]!;
  return (
    <HistoryCharts of="node" name={node}>
      <b class="muted">Load of</b>
      <select aria-label="Node of the charts" value={node} onChange={event => pick(event.currentTarget.value)}>
        {nodes.map(one => (
          <option key={one} value={one}>
            {shortened(one, 30)}
          </option>
        ))}
      </select>
    </HistoryCharts>
  );
}
