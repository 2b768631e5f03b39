// Links to a destination of a route. Connected MQTT subscribers appear in routes as one queue, which does not exist.

import { link } from '../app/router';
import { shortened } from './words';

export const mqttSubscribers = {
  name: 'amq.mqtt.subscribers',
  title: 'MQTT subscribers',
  href: '/connections?name=MQTT',
};

export function QueueLink({ vhost, name }: { vhost: string; name: string }) {
  if (name === mqttSubscribers.name) return <a href={mqttSubscribers.href}>{mqttSubscribers.title}</a>;
  return <a href={link('queues', vhost, name)}>{shortened(name, 60)}</a>;
}
