// Runs the scenario of an ordinary program on a test node, and fails at any warning or problem.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kind } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';

let current: TestNode;

/** The requests that other systems have handled in this scenario. */
export const effects: string[] = [];

/** Stands for a request to another system. It takes virtual time. */
export async function request(text: string, seconds = 1): Promise<string> {
  await current.sleep(seconds * 1000);
  effects.push(text);
  return text;
}

/** The workers may log this error, because a scenario has asked for it. */
export const outage = () => new Error('planned outage');

/** Kills the worker in the middle of a run, and returns the run's result. */
export async function finish<T>(run: { result(): Promise<T> }, after = 1500): Promise<T> {
  await current.advance(after);
  await current.killWorker();
  return run.result();
}

export function scenario(name: string, kinds: Kind[], play: (node: TestNode) => Promise<void>): void {
  for (const checkReplay of [true, false]) {
    test(`${name}, ${checkReplay ? 'with' : 'without'} the replay check`, async t => {
      const log: string[] = [];
      const node = await testNode(kinds, { checkReplay, patience: '60s', log: line => log.push(line) });
      t.after(() => node.close());
      current = node;
      effects.length = 0;
      try {
        await play(node);
      } finally {
        assert.deepEqual(
          log.filter(line => !line.includes(outage().message)),
          [],
        );
      }
      assert.deepEqual(await node.problems(), []);
    });
  }
}
