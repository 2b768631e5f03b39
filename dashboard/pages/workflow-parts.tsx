// The parts that the views of the page Workflows share.

import type { ComponentChildren } from 'preact';
import { ApiError, ask } from '../app/api';
import { address, go, link, names } from '../app/router';
import { may } from '../app/session';
import { useWhole } from '../live/lists';
import type { Polled } from '../live/polled';
import { Act, Open } from '../parts/act';
import { type Kind, Shape } from '../parts/shapes';
import { openSheet, Sheet } from '../parts/sheet';
import { Table, type TableProps } from '../parts/table';
import { micros, shortened } from '../parts/words';

const views = { runs: 'Runs', search: 'Search', jobs: 'Jobs', schedules: 'Schedules', limits: 'Call limits' };
type View = keyof typeof views;

/** The view is in the query, because every name in the path could be that of a workflow. */
export const viewLink = (view: View, item?: string): string =>
  `/workflows?${new URLSearchParams({ view, ...(item && { item }) })}`;

export const runLink = (name: string): string => link('workflows', ...name.split('/'));

/** Adds the cursor in the page's address to a path of the API. */
export function paged(path: string): string {
  const after = address.value.query.get('after');
  return after ? `${path}?after=${encodeURIComponent(after)}` : path;
}

export const chosenWorkflow = (): string | undefined => address.value.query.get('workflow') ?? names.value[1];

export function ViewBar({ view, children }: { view: View; children?: ComponentChildren }) {
  const kind = chosenWorkflow();
  return (
    <div class="bar workflow-views">
      <h1>Workflows</h1>
      <div class="parts states" role="tablist" aria-label="Views">
        {Object.entries(views).map(([one, title]) => (
          <button
            key={one}
            type="button"
            role="tab"
            aria-selected={one === view}
            onClick={() => go(`${kind ? link('workflows', kind) : '/workflows'}?view=${one}`)}
          >
            {title}
          </button>
        ))}
      </div>
      <span class="end">{children}</span>
    </div>
  );
}

/** The heading of one job, schedule or limit. The children are its buttons. */
export function ItemTitle(props: {
  view: View;
  name: string;
  state: string;
  about: string;
  children: ComponentChildren;
}) {
  return (
    <div class="title">
      <div>
        <h1>
          <a href={viewLink(props.view)}>{views[props.view]}</a>/{shortened(props.name, 80)}
        </h1>
        <p>
          <RunState state={props.state} />
          <span class="muted">, {props.about}</span>
        </p>
      </div>
      <div class="acts">{props.children}</div>
    </div>
  );
}

/** Shows one page of a list, in the node's order. */
export function PageTable<Row extends object>({
  of,
  rows,
  ...props
}: { of: Polled<unknown>; rows: Row[] | undefined } & Omit<TableProps<Row>, 'list' | 'sort' | 'onSort'>) {
  const list = useWhole({ ...of, value: rows }, { sort: '', name: '', textOf: props.keyOf });
  return <Table {...props} list={list} sort="" onSort={() => {}} />;
}

export const shapes: Record<string, Kind> = {
  stopped: 'bad',
  failed: 'bad',
  failing: 'bad',
  timed_out: 'bad',
  compensation_failed: 'bad',
  compensating: 'trying',
  cleaning_up: 'trying',
  retrying: 'trying',
  paused: 'trying',
  missed: 'trying',
  active: 'calm',
  completed: 'calm',
  done: 'calm',
};

export function RunState({ state }: { state: string }) {
  return (
    <span class="run-state">
      <Shape kind={shapes[state] ?? 'waiting'} word="" /> {state.replace('_', ' ')}
    </span>
  );
}

export const elapsed = (from: number, to?: number | null): string =>
  micros(Math.max(0, (to ?? Date.now()) - from) * 1000).replace('µ', 'm');

/** A permission on "KIND/" covers all names of that kind. */
export const mayFor = (right: 'configure' | 'write', name: string): boolean =>
  may(right, '/', name) || may(right, '/', `${name.split('/')[0]}/`);

/** A PUT replaces a definition, so a form for a new one calls this first. */
export async function checkUnused(path: string): Promise<void> {
  try {
    await ask('GET', path);
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return;
    throw error;
  }
  throw new Error('This name is in use. Choose another, or change the existing one.');
}

/** The buttons that schedules and limits share. `deletion` describes the effect of deleting. */
export function PauseAndDelete({
  view,
  path,
  of,
  deletion,
}: {
  view: View;
  path: string;
  of: { name: string; paused: boolean };
  deletion: string;
}) {
  const name = shortened(of.name);
  const verb = of.paused ? 'resume' : 'pause';
  const toggle = () => ask('POST', `${path}/${verb}`, {}).then(() => `${name} is ${verb}d`);
  const remove = async () => {
    await ask('DELETE', path);
    go(viewLink(view));
    return `${name} is deleted`;
  };
  return (
    <>
      <Act run={toggle}>{of.paused ? 'Resume' : 'Pause'}</Act>
      <Open
        kind="no"
        run={() =>
          openSheet(
            <Sheet title={`Delete ${name}`} verb="Delete it" isDangerous run={remove}>
              <p>{deletion}</p>
            </Sheet>,
          )
        }
      >
        Delete…
      </Open>
    </>
  );
}
