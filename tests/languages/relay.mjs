// The TypeScript kinds of tests/e2e/workers/languages.py. Its baton has a field that the other languages lack.
import { activity, actor, reject, remote, serve, workflow } from 'posthorn';

const marked = ({ big, blob, trail }, mark) => ({ big: BigInt(big), blob: Uint8Array.from(blob), trail: trail + mark, newest: [1] });

await serve('ts', [
  actor('ts-actor', {
    state: {},
    on: {
      pass_on(_turn, baton) {
        if (BigInt(baton.big) === 0n) throw reject('no number');
        return marked(baton, ' ts-actor');
      },
    },
  }),
  activity('ts-activity', (_call, baton) => marked(baton, ' ts-activity')),
  workflow('ts-child', async (_w, baton) => marked(baton, ' ts-child')),
  workflow('ts-parent', async (w, { language, baton }) => {
    const asked = await w.call(remote(`${language}-actor`), '1').pass_on(marked(baton, ''));
    const called = await w.activity(remote(`${language}-activity`), marked(asked, ''));
    return w.child(remote(`${language}-child`), marked(called, ''));
  }),
]);
