// The files of `posthorn new --lang ts`. NAME stands for the name of the service, and SETUP for the command that installs the SDK.
#pragma once

#include <string_view>
#include <utility>

namespace posthorn {

inline constexpr std::pair<std::string_view, std::string_view> typescript_project[] = {
    {"counter.ts", R"(import { actor, reject } from 'posthorn';

export const counter = actor('counter', {
  state: { sum: 0 },
  on: {
    add(turn, { amount }: { amount: number }) {
      if (!Number.isFinite(amount)) throw reject('amount must be a number');
      turn.state.sum += amount;
      return turn.state.sum;
    },
  },
  queries: { sum: state => state.sum },
});
)"},
    {"app.ts", R"(import { serve } from 'posthorn';
import { counter } from './counter.ts';

await serve('NAME', [counter]);
)"},
    {"counter.test.ts", R"(import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testNode } from 'posthorn/testing';
import { counter } from './counter.ts';

test('a counter survives a crash', async t => {
  const node = await testNode([counter]);
  t.after(() => node.close());
  await node.call(counter, 'a').add({ amount: 2 });
  await node.crash();
  assert.equal(await node.call(counter, 'a').add({ amount: 3 }), 5);
});
)"},
    // It does not list the SDK, because npm would look for that name in a registry.
    {"package.json", R"({
  "name": "NAME",
  "private": true,
  "type": "module",
  "scripts": {
    "dev": "posthorn dev app.ts",
    "start": "node --import posthorn/register app.ts",
    "test": "node --import posthorn/register --test *.test.ts",
    "types": "tsc"
  },
  "devDependencies": {
    "@types/node": "^20",
    "typescript": "^7"
  }
}
)"},
    {"tsconfig.json", R"({
  "compilerOptions": {
    "target": "es2023",
    "module": "nodenext",
    "types": ["node"],
    "strict": true,
    "noEmit": true,
    "allowImportingTsExtensions": true,
    "verbatimModuleSyntax": true,
    "erasableSyntaxOnly": true,
    "skipLibCheck": true
  }
}
)"},
    {".gitignore", "node_modules/\n"},
    {"README.md", R"(# NAME

    SETUP
    npm run dev
    curl -u guest:guest localhost:15672/actors/counter/a/add --json '{"amount": 1}'

`npm ci && npm run build && npm pack` in Posthorn's `sdk/typescript` makes the package for the first command.
`npm test` runs the tests, and `npm run types` checks the types. `npm start` runs a worker for the node in `POSTHORN_URL`.
)"},
};

}  // namespace posthorn
