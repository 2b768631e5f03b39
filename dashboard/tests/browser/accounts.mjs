// The worker of states.test.ts. Its argument is the version of its kind.

import { actor, serve } from '../../../sdk/typescript/dist/index.js';

const version = Number(process.argv[2] ?? 0);

function withLimit(old) {
  if (old.cents < 0) throw new Error(`${old.owner} is in debt`);
  return { ...old, limit: 100 };
}

const account = actor('account', {
  state: { owner: '', cents: 0, ...(version && { limit: 0 }) },
  ...(version && { version, migrations: { 1: withLimit } }),
  changes: 'amq.topic',
  on: {
    add(turn, { cents }) {
      turn.state.cents += cents;
    },
  },
  indexes: { owner: state => state.owner },
  lists: {
    byBalance: state => ({ sort: state.cents, row: { owner: state.owner } }),
    ofOwner: state => ({ value: state.owner, sort: state.cents }),
    ...(version && { solvent: state => ({ sort: state.limit }) }),
  },
});

await serve('bank', [account], { release: `v${version}` });
