// The parts that the lists of durable actors, shards and workflow runs share.

import { address, setQuery } from '../app/router';
import { type ActorPage, type Count, pageSize } from '../live/durable';
import { count } from '../parts/words';

/** "12", or "10,000+" */
export const atLeast = (counted: Count): string => count(counted.count) + (counted.exact ? '' : '+');

export function Paging({
  of,
  label = `Next ${pageSize}`,
}: {
  of: { next: string | null } | undefined;
  label?: string;
}) {
  return (
    <>
      {address.value.query.has('after') && (
        <button type="button" onClick={() => setQuery({ after: null })}>
          First page
        </button>
      )}
      {of?.next && (
        <button type="button" onClick={() => setQuery({ after: of.next }, 'push')}>
          {label}
        </button>
      )}
    </>
  );
}

export function Gaps({ of }: { of: ActorPage | undefined }) {
  return of?.complete === false ? (
    <p class="gaps" role="status">
      This list is incomplete: a leader is down, is being elected, or did not answer.
    </p>
  ) : null;
}
