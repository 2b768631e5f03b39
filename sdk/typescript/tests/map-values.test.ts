import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ActorMap, actor, map, type Turn } from 'posthorn';
import { toJson } from '#internal/json.js';
import { type Plain, ScriptedWorker } from './scripted-node.js';

type Line = { count: number; text?: string; tags?: string[]; at?: Date; key?: Uint8Array };
type Edit = (lines: ActorMap<Line>, turn: Turn<Plain>) => Promise<unknown>;

// Another language has written this value, with other white space.
const stored = (read: Plain) =>
  read.what === 'get' ? { body: new TextEncoder().encode('{ "count": 1 }') } : { keys: ['k'], b: ['{"count":1}'] };

/** Returns the turn's writes, or the reason why it has failed. */
async function writesOf(edit: Edit, answer: (read: Plain) => Plain = stored): Promise<string> {
  const kind = actor('a', {
    state: {} as Plain,
    maps: { lines: map<Line>() },
    on: { go: async turn => void (await edit(turn.maps.lines, turn)) },
  });
  const [result] = await new ScriptedWorker(kind).task({ do: 'turns', messages: [{ type: 'go' }] }, answer);
  const inWords = (effect: Plain) => (effect.do === 'put' ? `${effect.key}=${effect.body.count}` : effect.do);
  return result!.reason ?? (result!.effects ?? []).map(inWords).join(' ');
}

test('a change to a value that was read is stored, unless the turn replaces or deletes it', async () => {
  const endings: [(lines: ActorMap<Line>, one: Line, turn: Turn<Plain>) => unknown, string][] = [
    [() => {}, 'k=2'],
    [(_, one) => one.count--, ''],
    [(lines, one) => lines.set('k', one), 'k=2'],
    [(lines, one) => [lines.set('k', one), one.count++], 'k=2 k=3'],
    [lines => lines.set('k', { count: 7 }), 'k=7'],
    [(lines, one) => lines.set('other', one), 'other=2 k=2'],
    [lines => lines.delete('k'), 'erase'],
    [lines => lines.clear(), 'clear'],
    [(_, one, turn) => Object.assign(turn.state, { current: [one] }), 'k=2'],
    [(_, __, turn) => turn.forget(), 'k=2 forget'],
  ];
  for (const [end, writes] of endings) {
    const edit: Edit = async (lines, turn) => {
      const one = (await lines.get('k'))!;
      one.count++;
      end(lines, one, turn);
    };
    assert.equal(await writesOf(edit), writes, String(end));
  }
});

test('all reads of a key give the same object', async () => {
  const edit: Edit = async lines => {
    const add = async () => {
      const one = (await lines.get('k'))!;
      one.count++;
      lines.set('k', one);
    };
    await Promise.all([add(), add()]);
    for await (const [, one] of lines) one.count++;
    assert.equal(await lines.get('k'), await lines.get('k'));
  };
  assert.equal(await writesOf(edit), 'k=2 k=3 k=4');
  const sameText = (read: Plain) => (read.what === 'get' ? { body: { count: 1 } } : stored(read));
  const scan: Edit = async lines => assert.equal(await lines.get('k'), (await lines.page())[0]![1]);
  assert.equal(await writesOf(scan, sameText), '');
});

test('a read that began before a write gives the earlier value, and does not undo the write', async () => {
  const edit: Edit = async lines => {
    const earlier = lines.get('k');
    lines.set('k', { count: 7 });
    assert.equal((await earlier)!.count++, 1);
  };
  assert.equal(await writesOf(edit), 'k=7');
});

test('a change after `set` is stored under the last key of that object', async () => {
  const edit: Edit = async lines => {
    const one = { count: 0 };
    for (const key of ['a', 'b']) {
      lines.set(key, one);
      one.count++;
    }
  };
  assert.equal(await writesOf(edit), 'a=0 b=1 b=2');
});

test('a map keeps an earlier version of the state', async () => {
  const keeping = (copy: (line: Line) => Line) =>
    writesOf(async (lines, { state }) => {
      state.line = { count: 1, tags: [] };
      lines.set('v1', copy(state.line));
      state.line.count++;
      state.line.tags.push('new');
    });
  for (const copy of [(line: Line) => line, structuredClone]) assert.equal(await keeping(copy), 'v1=1');
  assert.match(await keeping(line => ({ ...line })), /shares an object with the state/);
});

test('a change after `forget`, or to a value that cannot be stored, fails the turn', async () => {
  const late: Edit = async (lines, turn) => {
    const one = (await lines.get('k'))!;
    turn.forget();
    one.count++;
  };
  assert.match(await writesOf(late), /after `turn.forget\(\)`/);
  assert.match(await writesOf(async lines => ((await lines.get('k'))!.count = Number.NaN)), /map 'lines'.*NaN/);
});

test('a long scan stores the changes to its early values, and refuses later ones', async () => {
  const text = 'x'.repeat(50_000);
  const typed = { at: new Date(0), key: Uint8Array.of(1) };
  const page = ({ after = '1000', count }: Plain) => {
    const keys = Array.from({ length: count }, (_, at) => Number(after) + at + 1).filter(key => key <= 1350);
    return {
      keys: keys.map(String),
      b: keys.map(count => toJson({ count, text, ...typed }, 'it')),
      more: keys.at(-1)! < 1350,
    };
  };
  const scan = (afterwards: (kept: Line[]) => unknown) =>
    writesOf(async lines => {
      const kept: Line[] = [];
      for await (const [key, one] of lines) {
        if (key === '1001') one.count = 0;
        kept.push(one);
      }
      afterwards(kept);
    }, page);
  assert.equal(await scan(kept => kept.at(-1)!.count++), '1001=0 1350=1351');
  for (const change of [(one: Line) => one.count++, (one: Line) => one.at!.setTime(1), (one: Line) => one.key!.fill(2)])
    assert.match(await scan(kept => change(kept[1]!)), /read only/);
});
