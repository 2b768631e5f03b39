import assert from 'node:assert/strict';
import { test } from 'node:test';
import { increaseOf } from '../live/kind-rates';

const on = (turns: Record<string, number>) => ({
  turns: 0,
  failures: 0,
  nodes: Object.entries(turns).map(([node, count]) => ({ node, turns: count, failures: 0 })),
});

test('a node that restarts or begins to lead a kind causes no jump in its rate', () => {
  assert.equal(increaseOf('turns', on({ a: 15, b: 2, c: 9000 }), on({ a: 10, b: 500 })), 5);
  assert.equal(increaseOf('turns', on({ a: 15 }), undefined), 0);
  assert.equal(increaseOf('failures', { turns: 9, failures: 4 }, { turns: 1, failures: 1 }), 3);
});
