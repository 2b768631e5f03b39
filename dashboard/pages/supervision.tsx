// The page Supervision: the actor tree of the cluster, with the failure reasons above it and the timeline below it.

import { computed } from '@preact/signals';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { useKey } from '../app/keys';
import { address, setQuery } from '../app/router';
import { isNarrow } from '../app/settings';
import { health } from '../live/health';
import type { Failure } from '../live/protocol';
import { hello } from '../live/socket';
import { hasLeftTheTree } from '../parts/problem';
import { Shape } from '../parts/shapes';
import { Failed, Loading } from '../parts/states';
import { count, duration, printable } from '../parts/words';
import { isEmpty, parseFilter } from '../picture/filter';
import { type Figure, Followed, inCluster } from '../picture/follow';
import { findIn, localPath, nodeOf, type Tree } from '../picture/tree';
import { placesOf, type Reason, reasonsOf, troublesOf, worstByGroup } from '../picture/troubles';
import { choose } from './supervision-address';
import { List } from './supervision-list';
import { Panel } from './supervision-panel';
import { Past, usePast } from './supervision-past';
import { Level, Picture } from './supervision-picture';

type Show = 'all' | 'broken' | 'busy';

const figures: [Figure, string][] = [
  ['waiting', 'Waiting'],
  ['rate', 'Rate'],
  ['restarts', 'Restarts'],
];

/** Groups that have left the tree get a card, and mark their supervisors. As a text, this changes only when they do. */
const endedGroups = computed(() =>
  JSON.stringify(
    (health.value?.value.problems ?? [])
      .filter(hasLeftTheTree)
      .map(({ path = '', node, reason, since }) => [
        inCluster(path, node),
        { slot: -1, state: 'failed', reason, count: 1, first_at: since, last_at: since },
      ]),
  ),
);

/** Follows the tree while the page is there. */
function useFollowed(figure: Figure): Followed {
  const followed = useMemo(() => new Followed(figure), []);
  useEffect(() => () => followed.drop(), [followed]);
  const [shown, setShown] = useState(figure);
  useEffect(() => {
    if (shown === figure) return;
    setShown(figure);
    followed.show(figure);
  }, [figure]);
  return followed;
}

/** Links from other pages name an actor without its node. Returns null until the node is found. */
function useChosen(followed: Followed, failures: ReadonlyMap<string, Failure>): string | null {
  const path = address.value.query.get('actor');
  const isKnown = !path || !!nodeOf(path) || hello.value?.clustered === false;
  const isReady = followed.tree.root !== null;
  useEffect(() => {
    if (isKnown || !isReady) return;
    const failing = [...failures.keys()].find(one => localPath(one) === path);
    void Promise.resolve(failing ?? followed.locate(path)).then(
      actor => address.peek().query.get('actor') === path && setQuery({ actor }),
    );
  }, [path, isKnown, isReady]);
  return isKnown ? path : null;
}

export function Supervision() {
  const query = address.value.query;
  const figure = (figures.find(([name]) => name === query.get('figure'))?.[0] ?? 'waiting') as Figure;
  const show = (query.get('show') ?? 'all') as Show;
  const isList = query.get('view') === 'list';
  const followed = useFollowed(figure);
  const past = usePast();
  const version = followed.version.value;
  const { tree } = followed;
  const top = tree.byPath.get(query.get('at') ?? '/') ?? tree.root;

  const isNow = past.at.value === null;
  const ended = endedGroups.value;
  // The last failures of a node that is down stay in its lane, but no longer count.
  const present = useMemo(
    () =>
      new Map<string, Failure>(
        [...JSON.parse(ended), ...followed.failures].filter(([path]) => tree.isLive(nodeOf(path))),
      ),
    [ended, followed.failures],
  );
  const failures = past.failures.value ?? present;
  const chosen = useChosen(followed, failures);
  const facts = useMemo(() => {
    const troubles = troublesOf(tree, isNow ? new Map([...followed.failures, ...present]) : failures, isNow);
    const counting = troubles.filter(one => !isNow || tree.isLive(one.group.node));
    const reasons = reasonsOf(tree, failures, top?.path, isNow).filter(one => !isNow || tree.isLive(nodeOf(one.path)));
    return { troubles, failing: counting.length, worst: worstByGroup(counting), reasons };
  }, [version, failures, top]);
  const filter = useMemo(() => {
    const typed = parseFilter(query.get('find') ?? '');
    if (show === 'broken') typed.state = 'broken';
    if (show === 'busy') typed.waitingAbove = Math.max(typed.waitingAbove ?? 0, 0);
    return typed;
  }, [query.get('find'), show]);

  const paths = facts.reasons.flatMap(reason => reason.paths);
  const step = (by: number) => {
    if (paths.length === 0) return;
    const now = chosen ? paths.indexOf(chosen) : -1;
    choose(paths[(now + by + paths.length + (now < 0 && by < 0 ? 1 : 0)) % paths.length] ?? null);
  };
  useKey('n', 'the next failure', event => step(event.shiftKey ? -1 : 1));
  useKey('Escape', 'go back', () => {
    const up = top?.parent && localPath(top.parent.path);
    if (chosen) choose(null);
    else if (query.get('find')) setQuery({ find: null });
    else if (up) setQuery({ at: up === '/' ? null : up }, 'push');
  });

  if (followed.error.value && !top) {
    return <Failed title="The supervision tree failed to load" reason={followed.error.value.reason} />;
  }
  if (!top) return <Loading lines={12} />;
  if (isNarrow.value && chosen) return <Panel path={chosen} followed={followed} reasons={facts.reasons} past={past} />;

  return (
    <div class={`supervision${chosen ? ' with-actor' : ''}${isNow ? '' : ' of-past'}`}>
      <div class="seen">
        <h1 class="unseen">Supervision</h1>
        <Reasons reasons={facts.reasons} chosen={chosen} />
        <div class="bar">
          <FilterField />
          <Choice
            label="Which actors"
            value={show}
            options={[
              ['all', 'All'],
              ['broken', `Failing ${count(facts.failing)}`],
              ['busy', isNow ? `Busy ${count(busyIn(tree))}` : 'Busy'],
            ]}
            onChoose={value => setQuery({ show: value === 'all' ? null : value })}
          />
          {!isList && isNow && (
            <Choice
              label="What the colours mean"
              value={figure}
              options={figures}
              onChoose={value => setQuery({ figure: value === 'waiting' ? null : value })}
            />
          )}
          <Choice
            label="How it is shown"
            value={isList ? 'list' : 'picture'}
            options={[
              ['picture', 'Picture'],
              ['list', 'List'],
            ]}
            onChoose={value => setQuery({ view: value === 'list' ? 'list' : null })}
          />
        </div>
        <Level top={top} isPast={!isNow}>
          {!isList && <Legend figure={figure} isPast={!isNow} />}
        </Level>
        <div class="stage">
          {!isList && (
            <Picture
              top={top}
              followed={followed}
              version={version}
              filter={isEmpty(filter) ? null : filter}
              chosen={chosen}
              troubles={facts.troubles}
              worst={facts.worst}
              isPast={!isNow}
            />
          )}
          {/* Who cannot see the picture finds the same here; it lies behind the picture until it has the focus. */}
          <div class={isList ? 'listed' : 'behind'}>
            <List top={top} followed={followed} filter={filter} chosen={chosen} troubles={facts.troubles} />
          </div>
        </div>
        <Past past={past} />
      </div>
      {chosen && <Panel key={chosen} path={chosen} followed={followed} reasons={facts.reasons} past={past} />}
    </div>
  );
}

/** "4 min": a card has no room for the seconds. */
const roughly = (ms: number): string => duration(ms).split(' ').slice(0, 2).join(' ');

function busyIn(tree: Tree): number {
  let busy = 0;
  for (const group of tree.byId.values()) {
    busy += findIn(group).busy;
  }
  return busy;
}

/** One card for each reason, the worst first, three at most. */
function Reasons({ reasons, chosen }: { reasons: Reason[]; chosen: string | null }) {
  if (reasons.length === 0) return null;
  const most = isNarrow.value ? 6 : 3;
  const shown = reasons.slice(0, most);
  const rest = reasons.length - shown.length;
  return (
    <section class="reasons" aria-label="Failures by reason">
      {shown.map(reason => (
        <button
          key={reason.key}
          type="button"
          aria-pressed={chosen !== null && reason.paths.includes(chosen)}
          onClick={() => choose(reason.path)}
        >
          <Shape kind={reason.severity} />
          <strong>{reason.title}</strong>
          <span>{printable(reason.text)}</span>
          <small>{placesOf(reason.paths)}</small>
          {reason.since > 0 && <time>{roughly(Date.now() - reason.since)}</time>}
        </button>
      ))}
      {rest > 0 && (
        <a class="rest" href="/supervision?view=list&show=broken">
          {count(rest)} more…
        </a>
      )}
    </section>
  );
}

function FilterField() {
  const value = address.value.query.get('find') ?? '';
  const wrong = parseFilter(value).wrong;
  useKey('/', 'filter', () => document.getElementById('find-actors')?.focus());
  return (
    <label class="filter">
      <input
        id="find-actors"
        type="search"
        placeholder="Filter"
        aria-label="Filter: words of path, kind or reason, or state:failed, kind:queue, waiting>100, restarts>3, since<5m"
        title="Words of path, kind or reason, or state:failed  kind:queue  waiting>100  restarts>3  since<5m"
        autocomplete="off"
        spellcheck={false}
        value={value}
        onInput={event => setQuery({ find: event.currentTarget.value })}
        onKeyDown={event => {
          if (event.key !== 'Escape') return;
          setQuery({ find: null });
          event.currentTarget.blur();
        }}
      />
      {wrong.length > 0 ? <span class="fault">{wrong[0]}?</span> : !value && <kbd aria-hidden="true">/</kbd>}
    </label>
  );
}

function Choice<T extends string>(props: {
  label: string;
  value: T;
  options: [T, string][];
  onChoose(value: T): void;
}) {
  return (
    <fieldset class="choice" aria-label={props.label}>
      {props.options.map(([value, text]) => (
        <button key={value} type="button" aria-pressed={value === props.value} onClick={() => props.onChoose(value)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}

const classWords: Record<Figure, [string, string]> = {
  waiting: ['0', '1,000 wait'],
  rate: ['0', '1,000/s'],
  restarts: ['0', '1,000 restarts'],
};

function Legend({ figure, isPast }: { figure: Figure; isPast: boolean }) {
  const [least, most] = classWords[figure];
  return (
    <p class="legend">
      {isPast ? (
        <span>actors that were down then; mailbox sizes are not recorded</span>
      ) : (
        <>
          <span>
            <u class="asleep" />
            asleep
          </span>
          <span class="scale">
            {least} <u class="calm" />
            <u class="w1" />
            <u class="w2" />
            <u class="w3" />
            <u class="w4" /> {most}
          </span>
          <span>
            <u class="ember" />
            failed recently, running again
          </span>
        </>
      )}
    </p>
  );
}
