// Subscription billing for several tenants: a monthly fee, and 5 cents for each unit that a customer uses.
import { type Client, reject, signal, update, workflow } from 'posthorn';
import { cards } from './cards.js';

const fees = { basic: 900, pro: 2900 };
const paymentTerm = 3 * 24 * 3_600_000;
type Plan = keyof typeof fees;
type Bill = { tenant: string; customer: string; cents: number; due: number };

const used = signal<{ units: number }>('used');
const monthEnded = signal<{ at: string }>('monthEnded');
export const changePlan = update<{ plan: Plan }, { fee: number }>('changePlan');
let app: Client;

export const invoice = workflow('invoice', { retention: '400d' }, async (w, { tenant, customer, cents, due }: Bill) => {
  w.setAttributes({ tenant, customer });
  await w.sleepUntil(due);
  await w.step('charge', ({ key }) => cards.charge(customer, cents, key), { limitKey: tenant, timeout: '30s' });
});

// Each customer has one run, which starts a new history every month.
export const subscription = workflow('subscription', async (w, { tenant, plan }: { tenant: string; plan: Plan }) => {
  let units = 0;
  const bill = (due: number) => ({ tenant, customer: w.id, cents: fees[plan] + 5 * units, due });
  w.setAttributes({ tenant });
  w.onCancel(() => w.child(invoice, bill(w.now())));
  w.onUpdate(changePlan, wish => {
    if (!Object.hasOwn(fees, wish.plan)) throw reject(`there is no plan '${wish.plan}'`);
    plan = wish.plan;
    return { fee: fees[plan] };
  });

  const end = w.signal(monthEnded);
  for (;;) {
    const next = await w.any({ usage: w.signal(used), end });
    if (next.key === 'end') break;
    units += next.value.units;
  }
  w.send(invoice, w.uuid()).start(bill(Date.parse((await end).at) + paymentTerm));
  return w.continueAsNew({ tenant, plan });
});

// The job's id makes sure that a repeated step signals no subscription twice.
const monthEnd = workflow('monthEnd', async (w, { tenant, at }: { tenant: string; at: string }) => {
  const id = w.uuid();
  const open = { attributes: { tenant }, state: 'running' } as const;
  await w.step('signal all', () => app.jobs.signal(subscription, open, monthEnded, { at }, { id }));
});

export const kinds = [subscription, invoice, monthEnd];

/** Sets the limit of charges, and ends each tenant's month at 9:00 local time on its last day. */
export async function setUp(client: Client, timeZones: Record<string, string>) {
  app = client;
  await app.limits.set('charge', { atOnce: 5, perKey: { atOnce: 2 }, ifMissing: true });
  for (const [tenant, timeZone] of Object.entries(timeZones)) {
    const target = { workflow: monthEnd, input: { tenant }, timeField: 'at' } as const;
    await app.schedules.set(tenant, { cron: '0 9 L * *', timeZone, missed: 'all', overlap: 'queue', ...target });
  }
}

/** A customer's first usage starts the subscription, also after a cancellation. */
export function recordUsage(tenant: string, customer: string, units: number) {
  return app.signalWithStart(subscription, customer, { tenant, plan: 'basic' }, used, { units }, { reuse: 'new' });
}

export function unpaidInvoices(customer: string) {
  return app.search(invoice, { attributes: { customer }, state: ['running', 'failed'] });
}
