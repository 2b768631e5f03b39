// The outputs on the page of a run, with the worker outputs.mjs.

import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { checkFitness, markup } from './fitness';
import { closeBrowser, closePages, look, nodeIsAway, TestNode, until } from './node';
import { startWorker } from './worker';

test('the page of a run shows its outputs as they grow, through a retraction, a restart and a reset', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'posthorn-outputs.'));
  const node = await TestNode.start();
  const killWorker = startWorker(node, 'outputs.mjs');
  t.after(async () => {
    killWorker();
    await closeBrowser();
    await node.end();
    await rm(folder, { recursive: true });
  });
  const id = 'a?b#c';
  const path = `workflows/story/${encodeURIComponent(id)}`;
  const failWhen = join(folder, 'fail');
  const start = { name: `story/${id}`, type: 'start', body: { title: markup, failWhen } };
  await until(() => node.ask('POST', 'actors/send', start).then(() => true));
  const send = (body: object) => node.ask('POST', `${path}/signal`, { type: 'more', body });

  const provokes = new RegExp(`${nodeIsAway.source}|ERR_INCOMPLETE_CHUNKED|status of 40[34]`);
  const { page } = await look(node, `/${path}`, { provokes });
  const output = (name: string) => page.locator('.output', { hasText: `Output ${name}` });
  const shows = (name: string, text: string) =>
    until(async () => {
      assert.equal(await output(name).locator('pre').textContent(), text);
      return true;
    });
  await shows('text', `${markup}\nA false start`);
  await shows('log', '{"tool":"search","hits":3}\n');
  await output('long').getByText('Empty so far.').waitFor();
  assert.match(await page.locator('.steps li').first().innerText(), /^1\. write to text\s+done\s+[^\n]+$/);
  await writeFile(failWhen, '');
  await shows('text', `${markup}\nOnce upon a time`);
  await checkFitness(page);

  await node.stop('SIGKILL');
  await output('text').getByText('Interrupted.').waitFor();
  await node.run();
  await until(() => send({ words: ' there was', lines: 40 }).then(() => true));
  await shows('text', `${markup}\nOnce upon a time there was`);

  // The page keeps the newest values, and shows the end of them.
  await output('long').getByText('Older values are not shown.').waitFor();
  await shows('long', Array.from({ length: 24 }, (_, n) => `${n + 17} ${'x'.repeat(2000)}\n`).join(''));
  const box = output('long').locator('pre');
  assert.ok(await box.evaluate(one => one.scrollTop > 0 && one.scrollHeight - one.scrollTop - one.clientHeight < 8));

  await send({ words: ' an end.', isLast: true });
  await shows('text', `${markup}\nOnce upon a time there was an end.`);
  await page.locator('.title').getByText('completed').waitFor();
  await rm(failWhen);
  const { token } = await node.ask<{ token: string }>('POST', `${path}/reset`, { step: 4 });
  await node.ask('POST', `${path}/reset`, { step: 4, confirm: token });
  await page.locator('.title').getByText('running').waitFor();
  await shows('text', `${markup}\nA false start`);

  // A fourth output closes the first. The right to read a run includes its outputs, so the refusal is simulated.
  await page.route('**/outputs/unopened', route => route.fulfill({ status: 403 }), { times: 1 });
  await page.getByText('Output unopened').click();
  await output('unopened').getByText('You may not read this output.').waitFor();
  assert.equal(await output('log').getAttribute('open'), null);
  await page.getByText('Output unopened').click();
  await page.getByText('Output unopened').click();
  await shows('unopened', 'in reserve');
  await closePages();
});
