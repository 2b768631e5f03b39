// Edits the stored state of one actor, or saves the actor as a file.

import { useRef, useState } from 'preact/hooks';
import { changesOf, compact, type FieldChange, indented, membersOf } from '../live/state-text';
import { Act } from '../parts/act';
import { saveFile } from '../parts/download';
import { openSheet, Sheet } from '../parts/sheet';
import { printable, shortened } from '../parts/words';
import { mayForget } from './actor-forget';
import { askStates, exportActor, type LineResult, More, Reason, shownMax, UnknownFields } from './state-parts';

interface Stored {
  actor: string;
  version?: number;
  tag: string;
  /** Compact JSON text. */
  state: string;
}

async function readStored(name: string): Promise<Stored> {
  const line = await exportActor(name, true);
  const state = membersOf(line).get('state');
  if (!state) throw new Error('This state cannot be edited, because JSON would lose a part of it.');
  return { ...JSON.parse(line), state };
}

export function StateActions({ name }: { name: string }) {
  const edit = async () => {
    openSheet(<EditState first={await readStored(name)} />);
    return '';
  };
  const save = async () => {
    const file = `${name.replace('/', '-')}.jsonl`;
    saveFile(file, [await exportActor(name), '\n']);
    return `Saved ${shortened(file)}`;
  };
  return (
    <div class="acts state-actions">
      {mayForget(name) && <Act run={edit}>Edit state…</Act>}
      <Act run={save}>Export</Act>
    </div>
  );
}

function Comparison({ title, all }: { title: string; all: FieldChange[] }) {
  return (
    <section class="findings" aria-label={title}>
      <h3>{title}</h3>
      <ul class="difference mono">
        {all.slice(0, shownMax).map(({ path, before, after }, at) => (
          <li key={at}>
            {shortened(path || 'state', 200)}: {before ? <del>{shortened(before, 2000)}</del> : 'absent'} →{' '}
            {after ? <ins>{shortened(after, 2000)}</ins> : 'removed'}
          </li>
        ))}
        <More total={all.length} />
      </ul>
    </section>
  );
}

function EditState({ first }: { first: Stored }) {
  const [stored, setStored] = useState(first);
  const [text, setText] = useState(() => indented(first.state));
  const [checked, setChecked] = useState<{ text: string; changes: FieldChange[] } | null>(null);
  const [conflict, setConflict] = useState<FieldChange[] | null>(null);
  const [reason, setReason] = useState('');
  const end = useRef<HTMLDivElement>(null);
  const changes = checked?.text === text ? checked.changes : null;

  const [isOld, setIsOld] = useState(false);

  async function run(fields: FormData): Promise<string | null> {
    try {
      JSON.parse(text);
    } catch (error) {
      throw new Error(`The state is not JSON: ${(error as Error).message}`);
    }
    const state = compact(text);
    const found = changesOf(stored.state, state);
    if (found.length === 0) throw new Error('This is the stored state, so there is nothing to store.');
    const head = JSON.stringify({ actor: first.actor, version: stored.version, ifTag: stored.tag });
    const { results } = await askStates<{ results: LineResult[] }>('import', {
      lines: [`${head.slice(0, -1)},"state":${state}}`],
      dryRun: !changes,
      allowUnknownFields: fields.has('allowUnknownFields'),
      reason,
    });
    const result = results[0]!;
    if (result.outcome === 'conflict') {
      const present = await readStored(first.actor);
      setChecked(null);
      setConflict(changesOf(stored.state, present.state));
      setStored(present);
    } else if (result.outcome !== 'replaced') {
      throw new Error(printable(`The node did not accept the state: ${result.reason}`));
    } else if (changes) {
      return `Stored the state of ${shortened(first.actor)}`;
    } else {
      setConflict(null);
      setIsOld(!!result.migrated);
      setChecked({ text, changes: found });
    }
    setTimeout(() => end.current?.scrollIntoView({ block: 'nearest' }));
    return null;
  }

  return (
    <Sheet
      title={`Edit the state of ${shortened(first.actor)}`}
      verb={changes ? 'Store the state' : 'Compare'}
      isDangerous={!!changes}
      isReady={!changes || !!reason}
      isWide
      run={run}
    >
      <label class="field">
        <span>State{stored.version !== undefined && ` in version ${stored.version}`}</span>
        <textarea rows={10} spellcheck={false} value={text} onInput={event => setText(event.currentTarget.value)} />
      </label>
      <UnknownFields />
      <Reason onInput={setReason} />
      {conflict && (
        <div class="why" role="alert">
          <p>
            Nothing was stored, because the state has changed since it was read. Your text is kept, but it would undo
            these changes. Add those that must stay, and compare again.
            {stored.version !== first.version &&
              ` The state was migrated, so your text must now fit version ${stored.version}.`}
          </p>
          <Comparison title="Changed meanwhile" all={conflict} />
        </div>
      )}
      {changes && <Comparison title="Your changes" all={changes} />}
      {changes && isOld && (
        <p class="why" role="alert">
          This state has an older version. Its migration runs after your edit, and may drop fields. If you can, migrate
          the kind first.
        </p>
      )}
      <div ref={end} class="hint">
        {changes && !reason && 'Give a reason to store the state. '}No handler runs. Maps and reminders stay.
      </div>
    </Sheet>
  );
}
