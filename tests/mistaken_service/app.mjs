// A service whose mistakes 0.5.0 lets pass, for tests/e2e/workers/upgraded_mistakes.py.
import { actor, map, reject, serve, signal, workflow } from 'posthorn';

const deploy = process.env.POSTHORN_RELEASE;
const noon = () => new Date('2026-07-01T12:00:00Z');
const go = signal('go');

class Gift {
  constructor(name) {
    this.name = name;
  }
}

function ran(name, result) {
  console.log(`ran ${name}`);
  return result;
}

const typeOf = value => value.constructor.name;

const box = actor('box', {
  state: { count: 0, at: null, item: { name: '' } },
  maps: { lines: map() },
  on: {
    fill(turn) {
      turn.state.at = noon();
      turn.state.item = new Gift('lamp');
      turn.maps.lines.set('a', []);
    },
    async append(turn) {
      (await turn.maps.lines.get('a')).push(deploy);
    },
    leave(turn) {
      turn.forget();
      turn.state.count = 7;
      turn.maps.lines.set('a', ['late']);
    },
    take: turn => ++turn.state.count,
    stamp(turn) {
      turn.state.at = noon();
    },
    async show({ state, maps }) {
      return [state.count, state.at && typeOf(state.at), state.item.name, (await maps.lines.get('a')) ?? null];
    },
  },
});

// The test replaces the worker before each signal.
async function pause(w) {
  for (const number of [1, 2, 3]) {
    w.send(box, `paused-${number}`).take({});
    await w.signal(go);
  }
}

const date = workflow('date', async w => {
  const before = await w.step('before', () => ran('date before', noon()));
  await w.call(box, 'date').take({ value: noon(), before });
  await pause(w);
  return `${typeOf(before)} ${typeOf(await w.step('after', () => ran('date after', noon())))}`;
});

const number = workflow('number', async (w, { id }) => {
  const large = await w.step('price', () => ran('price', 2n ** 60n + 1n));
  await w.call(box, 'number').take({ id, large, own: 2n ** 60n });
  await pause(w);
  return `${typeOf(id)} ${typeOf(large)}`;
});

const subclass = workflow('subclass', async w => {
  const item = await w.step('gift', () => ran('gift', new Gift('lamp')));
  await w.call(box, 'subclass').take({ item: new Gift('sofa') });
  await pause(w);
  return `${item.name} ${typeOf(item)}`;
});

function afterTheUpgrade() {
  if (deploy === '1' || deploy === '2') throw new Error('the provider is down');
  return ran('open', 'late');
}

const otherArguments = workflow('arguments', async w => {
  const first = await w.step('note', () => ran('arguments', deploy));
  await w.call(box, 'arguments').take({ deploy });
  const late = w.step('late', afterTheUpgrade, { attempts: 10_000, retryMin: 100, retryMax: 200 });
  await pause(w);
  return `${first} ${await late}`;
});

const background = workflow('background', async w => {
  void (async () => {
    throw new TypeError('no code awaits this');
  })();
  await w.step('background', () => ran('background', ''));
  await pause(w);
  return 'done';
});

const undone = workflow('undone', async w => {
  await w.step('do', () => ran('do', new Gift('vase')), { undo: () => ran('undo', '') });
  await pause(w);
  throw reject('sold out');
});

await serve('shop', [box, date, number, subclass, otherArguments, background, undone]);
