// The worker of outputs.test.ts. It needs the npm package, built in sdk/typescript.

import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { output, serve, signal, workflow } from '../../../sdk/typescript/dist/index.js';

const outputs = ['text', 'log', 'long', 'unopened'].map(name => output(name));
const [text, log, long, unopened] = outputs;
const more = signal('more');

const story = workflow('story', { outputs }, async (w, { title, failWhen }) => {
  w.write(text, `${title}\n`);
  w.write(log, { tool: 'search', hits: 3 });
  w.write(unopened, 'in reserve');
  await w.step('model', async ({ write, attempts }) => {
    if (attempts > 1) return write(text, 'Once upon a time');
    await write(text, 'A false start');
    while (!existsSync(failWhen)) await setTimeout(20);
    throw new Error('the model is overloaded');
  });
  for (;;) {
    const { words, lines = 0, isLast } = await w.signal(more);
    w.write(text, words);
    for (let line = 1; line <= lines; line++) w.write(long, `${line} ${'x'.repeat(2000)}\n`);
    if (isLast) return 'told';
  }
});

await serve('stories', [story]);
