// The filter of a search for runs. The page's address and the API use the same query parameters.

import { printable, time } from '../parts/words';

export const timeBounds = ['started_from', 'started_before', 'ended_from', 'ended_before'] as const;

export interface RunFilter extends Partial<Record<(typeof timeBounds)[number], number>> {
  workflow: string;
  states?: string[];
  attributes?: Record<string, string>;
}

const attributePrefix = 'attribute.';

export function filterIn(query: URLSearchParams, workflow: string): RunFilter {
  const attributes = [...query]
    .filter(([name]) => name.startsWith(attributePrefix))
    .map(([name, value]) => [name.slice(attributePrefix.length), value]);
  const filter: RunFilter = { workflow, attributes: Object.fromEntries(attributes) };
  if (query.get('state')) filter.states = query.get('state')!.split(',');
  for (const bound of timeBounds) if (query.get(bound)) filter[bound] = Number(query.get(bound));
  return filter;
}

export function queryOf({ states = [], attributes = {}, ...others }: RunFilter, after?: string | null): string {
  const query = new URLSearchParams(Object.entries(others).map(([name, value]) => [name, `${value}`]));
  if (states.length > 0) query.set('state', states.join());
  for (const [name, value] of Object.entries(attributes)) query.set(attributePrefix + name, value);
  if (after) query.set('after', after);
  // The node does not read a plus as a space.
  return query.toString().replaceAll('+', '%20');
}

export const searchLink = (filter: RunFilter): string => `/workflows?view=search&${queryOf(filter)}`;

export const attributesText = (attributes: RunFilter['attributes'] = {}): string =>
  printable(
    Object.entries(attributes)
      .map(pair => pair.join(' = '))
      .join(', '),
  );

/** Returns a text such as "runs of order, failed, customer = 7". */
export const filterText = (filter: RunFilter, isUtc: boolean): string =>
  [
    `runs of ${printable(filter.workflow)}`,
    filter.states?.join(' or ').replace('_', ' '),
    attributesText(filter.attributes),
    ...timeBounds.map(
      bound => filter[bound] !== undefined && `${bound.replace('_', ' ')} ${time(filter[bound], isUtc)}`,
    ),
  ]
    .filter(Boolean)
    .join(', ');
