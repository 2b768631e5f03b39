// The example of the manual, with a bank that only takes notes.

import { actor, reject, signal, workflow } from 'posthorn';

export const charged = new Map<string, number>();
const cards = {
  charge: async (cents: number, key: string) => ({ id: `receipt ${charged.set(key, cents).size}` }),
  refundIfCharged: async (chargeKey: string, _key: string) => charged.delete(chargeKey),
};

export const stock = actor('stock', {
  state: { count: 0 },
  on: {
    add(turn, m: { count: number }) {
      // biome-ignore lint/suspicious/noAssignInExpressions: the reply's type must also be inferred from this form.
      return (turn.state.count += m.count);
    },
    take(turn, m: { count: number }) {
      if (m.count > turn.state.count) throw reject('sold out');
      turn.state.count -= m.count;
      turn.publish('amq.topic', `stock.${turn.id}`, turn.state);
    },
  },
  queries: { left: state => state.count },
});

export const approve = signal<{ by: string }>('approve');

export const order = workflow('order', async (w, wish: { sku: string; cents: number }) => {
  await w.call(stock, wish.sku).take({ count: 1 }, { undo: s => s.add({ count: 1 }) });
  const paid = await w.step('charge', ({ key }) => cards.charge(wish.cents, key), {
    attempts: 5,
    undo: ({ stepKey, key }) => cards.refundIfCharged(stepKey, key),
  });
  const approval = await w.signal(approve, { within: '24h' });
  if (!approval) throw reject('nobody approved the order');
  return { receipt: paid.id, by: approval.by };
});
