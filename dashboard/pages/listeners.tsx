// The ports on which the nodes accept connections.

import { chosenNode } from '../app/scope';
import { usePath } from '../live/polled';
import { hello } from '../live/socket';
import { Sheet } from '../parts/sheet';
import { Answer } from '../parts/states';
import { shortened } from '../parts/words';

interface Listener {
  node: string;
  protocol: string;
  ip_address: string;
  port: number;
  tls: boolean;
}

const titles: Record<string, string> = {
  'http/web-amqp': 'AMQP 1.0 over WebSocket',
  'http/web-mqtt': 'MQTT over WebSocket',
  'http/web-stomp': 'STOMP over WebSocket',
  'http/web-workers': 'Workers',
  'http/prometheus': 'Metrics',
  kafka: 'Kafka',
  zmtp: 'ZeroMQ',
  clustering: 'Other nodes',
};

function titleOf({ protocol, tls }: Listener): string {
  const plain = protocol.replace('/ssl', '').replace('https', 'http');
  return (titles[plain] ?? plain.toUpperCase()) + (tls ? ', TLS' : '');
}

function reachOf({ ip_address: address }: Listener): string {
  if (address === '::' || address === '0.0.0.0') return 'all addresses';
  return address === '::1' || address.startsWith('127.') ? `${address}, local only` : address;
}

export function Listeners() {
  const { answer } = usePath<{ listeners: Listener[] }>('/api/overview', 10_000);
  const isClustered = hello.value?.clustered;
  return (
    <Sheet title="Listeners" isWide>
      <Answer of={answer.value}>
        {({ listeners }) => (
          <table class="plain listeners" aria-label="Listeners">
            <thead>
              <tr>
                {isClustered && <th>Node</th>}
                <th>Protocol</th>
                <th>Address</th>
                <th class="number">Port</th>
              </tr>
            </thead>
            <tbody>
              {listeners
                .filter(one => (chosenNode.value ?? one.node) === one.node)
                .map(one => (
                  <tr key={`${one.node} ${one.ip_address} ${one.port}`}>
                    {isClustered && <td class="muted">{shortened(one.node, 30)}</td>}
                    <td>{titleOf(one)}</td>
                    <td class="muted">{reachOf(one)}</td>
                    <td class="number">{one.port}</td>
                  </tr>
                ))}
            </tbody>
          </table>
        )}
      </Answer>
    </Sheet>
  );
}
