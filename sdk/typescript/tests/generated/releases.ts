// Generates two releases of a workflow, which differ in a signal's schema or in what their steps are given.

import fc from 'fast-check';
import { signal, type WorkflowContext, workflow } from 'posthorn';
import { z } from 'zod';

let counter = 0;

/** Senders give 1,000 or more. Defaults are smaller, and unique if they are computed. */
const forms = {
  required: z.number(),
  optional: z.number().optional(),
  limited: z.number().max(2000).optional(),
  default: z.number().default(1),
  otherDefault: z.number().default(2),
  computed: z.number().default(() => 1 / ++counter),
  negated: z.number().transform(value => -value),
  negatedDefault: z
    .number()
    .default(() => 1 / ++counter)
    .transform(value => -value),
};

type Fields = Record<string, number>;

interface Release {
  fields: Partial<Record<string, keyof typeof forms>>;
  /** Each step gets this multiple of its signal's position. */
  factor: number;
}

export interface Change {
  before: Release;
  after: Release;
  messages: Fields[];
}

type Past = { got: Fields; charged: number }[];

/** The sender does not validate. */
export const used = signal<Fields>('used');
export const done = signal('done');

const names = fc.constantFrom('x', 'y', 'z');
const form = fc.constantFrom(...(Object.keys(forms) as (keyof typeof forms)[]));

export const changes: fc.Arbitrary<Change> = fc
  .record({
    fields: fc.dictionary(names, form, { minKeys: 1, noNullPrototype: true }),
    edits: fc.dictionary(names, fc.option(form, { nil: undefined, freq: 4 }), { maxKeys: 2, noNullPrototype: true }),
    factor: fc.constantFrom(1, 1, 1, 1, 2),
    messages: fc.array(fc.dictionary(names, fc.constantFrom(1000, 2000, 3000), { minKeys: 1, noNullPrototype: true }), {
      minLength: 1,
      maxLength: 4,
    }),
  })
  .map(({ fields, edits, factor, messages }) => ({
    before: { fields, factor: 1 },
    after: { fields: { ...fields, ...edits }, factor },
    messages,
  }));

export function billOf({ fields, factor }: Release) {
  const shape = Object.entries(fields).flatMap(([name, one]) => (one ? [[name, forms[one]]] : []));
  const typed = signal('used', z.object(Object.fromEntries(shape)));
  return workflow('bill', { signals: [typed, done] }, async (w: WorkflowContext<Past>, _: object) => {
    const past: Past = [];
    const end = w.signal(done);
    for (;;) {
      const first = await w.any({ used: w.signal(typed), end });
      if (first.key === 'end') return past;
      const charged = factor * (past.length + 1);
      w.send('charges', 'charge', charged);
      past.push({ got: first.value as Fields, charged });
      w.report(past);
    }
  });
}
