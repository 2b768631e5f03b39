// The list of services.

import { useState } from 'preact/hooks';
import { ask } from '../app/api';
import { link, names } from '../app/router';
import { usePoll } from '../live/polled';
import { type Service, useKindLoads } from '../live/services';
import { Incomplete } from '../parts/node';
import { Shape } from '../parts/shapes';
import { Answer, Command, Empty } from '../parts/states';
import { shortened } from '../parts/words';
import { ServicePage } from './service';
import { hostsOf, loadOf, Records } from './service-parts';

export function Services() {
  const name = names.value[1];
  return name ? <ServicePage key={name} name={name} /> : <ServiceList />;
}

function ServiceList() {
  const loads = useKindLoads();
  const [warnings, onWarnings] = useState<string[]>([]);
  const { answer } = usePoll(
    signal => ask<Service[]>('GET', '/api/services', undefined, { signal, onWarnings }),
    'services',
    2000,
  );
  const rowOf = (service: Service) => ({
    Service: <a href={link('services', service.name)}>{shortened(service.name)}</a>,
    'Runs in': (
      <>
        {service.workers + service.programs.length === 0 && <Shape kind="bad" word="" />} {hostsOf(service)}
      </>
    ),
    Release: shortened(service.current),
    ...loadOf(service.kinds, loads),
  });
  return (
    <>
      <div class="bar">
        <h1>Services</h1>
      </div>
      <Incomplete warnings={warnings} />
      <Answer of={answer.value}>
        {all =>
          all.length > 0 ? (
            <div class="run">
              <Records label="Services" rows={all.map(rowOf)} />
            </div>
          ) : (
            <Empty title="No service yet">
              <p>A service is a set of actors and workflows that are deployed together. To create one:</p>
              <Command text="posthorn new shop" />
            </Empty>
          )
        }
      </Answer>
    </>
  );
}
