import type { TestContext } from 'node:test';
import type { Kind } from 'posthorn';
import { type TestNode, type TestOptions, testNode } from 'posthorn/testing';

/** Starts a test node for one test, and collects its log. */
export async function virtualNode(
  t: TestContext,
  kinds: Kind[],
  options: TestOptions = {},
): Promise<TestNode & { lines: string[] }> {
  const lines: string[] = [];
  const node = await testNode(kinds, { patience: '30s', log: line => lines.push(line), ...options });
  t.after(() => node.close());
  return Object.assign(node, { lines });
}

/** Returns the reasons of all problems as one string. */
export async function problemsOf(node: TestNode): Promise<string> {
  return (await node.problems()).map(({ reason }) => reason).join('\n');
}
