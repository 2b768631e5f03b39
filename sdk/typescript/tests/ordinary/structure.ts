// Workflows whose code is spread over functions, classes and decorators.

import assert from 'node:assert/strict';
import { type WorkflowContext, workflow } from 'posthorn';
import { effects, finish, request, scenario } from './scenario.js';

class Shipment {
  readonly stages: string[] = [];

  constructor(
    private readonly w: WorkflowContext,
    private readonly parcel: string,
  ) {}

  async reach(stage: string): Promise<void> {
    this.stages.push(await this.w.step(stage, () => request(`${stage} ${this.parcel}`)));
    this.w.report(this.stages);
  }
}

const shipping = workflow('shipping', async w => {
  const shipment = new Shipment(w, w.id);
  for (const stage of ['pack', 'send']) await shipment.reach(stage);
  return shipment.stages;
});

scenario('a class keeps the context', [shipping], async node => {
  assert.deepEqual(await finish(await node.start(shipping, 'p1')), ['pack p1', 'send p1']);
});

function audited<I, R>(code: (w: WorkflowContext, input: I) => Promise<R>) {
  return async (w: WorkflowContext, input: I) => {
    const end = () => w.step('end', () => request('end'));
    await w.step('begin', () => request('begin'));
    w.onCancel(end);
    try {
      return await code(w, input);
    } finally {
      await end();
    }
  };
}

const greeting = workflow(
  'greeting',
  audited(async ({ step, sleep, id }, { name = 'you' }: { name?: string }) => {
    await sleep('1s');
    return step('greet', () => request(`hello ${name} from ${id}`));
  }),
);

scenario('a decorator wraps code that destructures its context', [greeting], async node => {
  assert.equal(await finish(await node.start(greeting, 'g', {})), 'hello you from g');
  assert.deepEqual(effects, ['begin', 'hello you from g', 'end']);
});

async function* rowsOf(w: WorkflowContext): AsyncGenerator<number> {
  let cursor: number | null = 0;
  do {
    const page: { rows: number[]; next: number | null } = await w.step('page', async () => {
      const from = Number(await request(`${cursor}`));
      return { rows: [from + 1, from + 2], next: from < 4 ? from + 2 : null };
    });
    yield* page.rows;
    cursor = page.next;
  } while (cursor !== null);
}

const paging = workflow('paging', async w => {
  const rows: number[] = [];
  for await (const row of rowsOf(w)) rows.push(row);
  return rows.reduce(async (sum, row) => (await sum) + (await w.step('square', () => row * row)), Promise.resolve(0));
});

scenario('an async generator pages, and an async `reduce` adds up', [paging], async node => {
  assert.equal(await finish(await node.start(paging, '1')), 91);
});

const invoice = workflow('invoice', async (w, order: { prices: number[]; status?: string }) => {
  const total = await w.step('total', async () => {
    let total = 0;
    const lines = [];
    for (const price of order.prices) {
      total += price;
      lines.push(await request(`line ${price}`, 0));
    }
    return total + lines.length;
  });
  order.status = 'priced';
  await w.step('save', () => request(`${order.status} ${[...order.prices].sort().join()}`, 2));
  order.status = 'sent';
  await w.step('save', () => request(`${order.status} ${total}`));
  return order;
});

scenario('steps have their own accumulators, and read an input that changes', [invoice], async node => {
  assert.deepEqual(await finish(await node.start(invoice, '1', { prices: [7, 3] })), {
    prices: [7, 3],
    status: 'sent',
  });
  assert.deepEqual(effects.slice(2), ['priced 3,7', 'sent 12']);
});
