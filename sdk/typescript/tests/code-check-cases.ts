// Workflows and handlers for the code check. None of them runs. Each mistake has its name in a comment on its line.
// biome-ignore-all lint/suspicious/noExplicitAny: the check sees no types.
// biome-ignore-all lint/correctness/noUnusedVariables: an unused wait is one of the mistakes.
// biome-ignore-all lint/suspicious/noAssignInExpressions: users write that.

import * as nodeCrypto from 'node:crypto';
import { randomInt, randomUUID } from 'node:crypto';
import type { Turn, WorkflowContext } from 'posthorn';

type W = WorkflowContext;
export type Code = (w: W, input: any) => Promise<unknown>;
export type Handler = (turn: Turn<any, any>, message: any) => unknown;

const io: any = Reflect.get(globalThis, 'io');
const mock = { calls: [] as number[], count: 0 };
const seeded = { random: () => 0.5, randomUUID: () => 'id' };
let callCount = 0;

async function readUsage(context: W): Promise<number> {
  let cents = 0;
  await context.step('read', () => (cents = io.read())); // helper
  return cents;
}

const helpers = {
  async pause({ context }: { context: W }) {
    context.sleep('1h'); // method of a helper
  },
};

function retried<T>(context: W, name: string, run: () => T) {
  return context.step(name, run, { attempts: 3 });
}

function traced(code: Code): Code {
  return (...args) => code(...args);
}

async function waitFor(w: W, deadline?: Promise<void>) {
  if (deadline) await deadline;
  await w.sleep('1s');
}

async function countDown(w: W, count: number): Promise<void> {
  if (count > 0) await countDown(w, await w.step('next', () => count - 1));
}

async function locked<T>(w: W, code: () => Promise<T>): Promise<T> {
  try {
    return await code();
  } finally {
    w.send('lock/a', 'unlock'); // finally of a helper
  }
}

class Lease {
  constructor(w: W) {
    w.onCancel(() => w.step('release', io.release));
  }
}

class Flows {
  readonly #delay = '1h' as const;

  async run(_: string, w: W) {
    w.sleep(this.#delay); // bound method
  }
}

const changes = /changes '.*', which the workflow's other code reads/;
const dropped = /nothing awaits `w\./;
const tested = /a promise is used as a truth value/;
const random = /makes a random value.*w\.uuid/;
const late = /a compensation reads '.*', which the workflow fills only after a later step/;
const skipped = /a step in a `finally` block never runs/;
const cancelled = /a cancellation skips this clean-up.*w\.onCancel/;

export const wrongWorkflows: Record<string, [RegExp, Code]> = {
  assignment: [
    changes,
    async w => {
      let cents = 0;
      await w.step('read', async () => {
        cents = await io.read(); // assignment
      });
      await w.step('bill', () => io.bill(cents));
    },
  ],
  'destructured context': [
    changes,
    async ({ step }, { limit }) => {
      let count = 0;
      await step('read', () => count++); // destructured context
      return count > limit;
    },
  ],
  alias: [
    changes,
    async function flow(context) {
      const other = context;
      let id: unknown;
      await other.step('book', async () => ({ id } = await io.book())); // alias
      return id;
    },
  ],
  'local function': [
    changes,
    async w => {
      let token = '';
      await w.step('log in', logIn);
      return token;
      function logIn() {
        token = io.logIn(); // local function
      }
    },
  ],
  callback: [
    changes,
    async w => {
      let id = '';
      await w.step('save', () => io.transaction(async (db: any) => void (id = await db.save()))); // callback
      return id;
    },
  ],
  push: [
    changes,
    async (w, skus) => {
      const ids: string[] = [];
      await Promise.all(skus.map((sku: string) => w.step('hold', async () => ids.push(await io.hold(sku))))); // push
      for (const id of ids) await w.step('ship', () => io.ship(id));
    },
  ],
  map: [
    changes,
    async w => {
      const prices = new Map<string, number>();
      await w.step('price', () => void prices.set('lamp', io.price())); // map
      return prices.get('lamp');
    },
  ],
  field: [
    changes,
    async (w, order) => {
      await w.step('charge', async () => (order.payment.id = await io.charge())); // field
      return order;
    },
  ],
  'next pass': [
    changes,
    async w => {
      let isDone = false;
      while (!isDone) await w.step('poll', () => (isDone = io.poll())); // next pass
    },
  ],
  'read in finally': [
    changes,
    async w => {
      let lease = '';
      w.onCancel(io.release);
      try {
        return await w.step('work', () => (lease = io.lease())); // read in finally
      } finally {
        await w.step('release', () => io.release(lease));
      }
    },
  ],
  'read in a compensation': [
    changes,
    async w => {
      let id = '';
      w.onFailure('cancel', () => io.cancel(id));
      await w.step('book', () => (id = io.book())); // read in a compensation
    },
  ],
  'write in an undo': [
    changes,
    async w => {
      let isUndone = false;
      await w.step('book', io.book, { undo: () => (isUndone = true) }); // write in an undo
      return isUndone;
    },
  ],
  'write in a handler': [
    changes,
    async w => {
      let total = 0;
      w.onUpdate(io.add, () => w.step('price', () => (total += io.price()))); // write in a handler
      await w.condition(() => total > 10);
    },
  ],
  run: [
    changes,
    async w => {
      let region = '';
      w.run('region', () => void (region = io.region())); // run
      return region;
    },
  ],
  'with arguments': [
    changes,
    async (w, sku: string) => {
      let price = 0;
      await w.step('price', [sku], one => (price = io.price(one))); // with arguments
      await w.step('bill', [price], cents => io.bill(cents));
    },
  ],
  helper: [changes, w => readUsage(w)],
  'through a helper': [
    changes,
    async w => {
      let cents = 0;
      await retried(w, 'read', () => (cents = io.read())); // through a helper
      return cents;
    },
  ],
  sleep: [
    dropped,
    async w => {
      w.log('before');
      w.sleep('1h'); // sleep
      w.log('after');
    },
  ],
  'in a branch': [
    dropped,
    async (w, { isLate }) => {
      if (isLate) w.sleepUntil(0); // in a branch
    },
  ],
  void: [
    dropped,
    async w => {
      void w.signal(io.approve); // void
    },
  ],
  unused: [
    dropped,
    async w => {
      // @ts-expect-error: it is never read.
      const approval = w.signal(io.approve); // unused
    },
  ],
  wrapped: [
    dropped,
    traced(async w => {
      w.condition(() => true); // wrapped
    }),
  ],
  'method of a helper': [dropped, w => helpers.pause({ context: w })],
  'bound method': [dropped, Flows.prototype.run.bind(new Flows(), 'flow')],
  test: [
    tested,
    async w => {
      if (w.signal(io.approve) as unknown) await w.step('ship', io.ship); // test
    },
  ],
  'tested variable': [
    tested,
    async w => {
      const hasQuorum = w.condition(() => false, { within: '1h' }); // tested variable
      return !hasQuorum;
    },
  ],
  'tested call': [tested, async w => ((w.call(io.stock, 'lamp') as any).has() ? 1 : 2)], // tested call
  Math: [random, async w => w.sleep(Math.random() * 1000)], // Math
  logarithm: [random, async w => w.sleep(-Math.log(Math.random()))], // logarithm
  'logged and used': [
    random,
    async w => {
      const id = randomUUID(); // logged and used
      w.log(id);
      return id;
    },
  ],
  imported: [random, async w => w.child(io.flow, randomUUID(), 1)], // imported
  namespace: [random, async () => nodeCrypto.randomBytes(8).toString('hex')], // namespace
  global: [random, async () => globalThis.crypto.randomUUID()], // global
  'in a callback': [random, async (_, skus) => skus.map(() => randomInt(9))], // in a callback
  late: [
    late,
    async w => {
      let id: string | undefined;
      w.onFailure('cancel', () => id && io.cancel(id)); // late
      id = await w.step('book', io.book);
    },
  ],
  'own result': [
    late,
    async (w, trips) => {
      for (const trip of trips) {
        const booking: any = await w.step('book', () => io.book(trip), { undo: () => io.cancel(booking) }); // own result
      }
    },
  ],
  flag: [
    late,
    async w => {
      let isHeld = false;
      w.onFailure('release', () => isHeld && io.release()); // flag
      await Promise.all([w.step('hold', io.hold)]);
      isHeld = true;
    },
  ],
  finally: [
    skipped,
    async (w, round) => {
      try {
        if (round < 9) await w.continueAsNew(round + 1);
      } finally {
        await w.step('release', io.release); // finally
      }
    },
  ],
  'condition in finally': [
    skipped,
    async (w, { isHeld }) => {
      w.onCancel(io.release);
      try {
        await w.continueAsNew();
      } finally {
        if (isHeld) await w.step('release', io.release); // condition in finally
      }
    },
  ],
  'finally without onCancel': [
    cancelled,
    async w => {
      try {
        await w.signal(io.done);
      } finally {
        if (io.isHeld) await w.call('lock/a', 'unlock'); // finally without onCancel
      }
    },
  ],
  'finally of a helper': [cancelled, w => locked(w, () => w.sleep('1h'))],
  'callback of finally': [
    cancelled,
    w => w.sleep('1h').finally(() => w.setAttributes({ stage: 'idle' })), // callback of finally
  ],
  disposer: [
    cancelled,
    async w => {
      const lock = { [Symbol.asyncDispose]: () => w.step('release', io.release) }; // disposer
      await w.sleep('1h');
      return lock;
    },
  ],
};

export const rightWorkflows: Record<string, Code> = {
  'a result that the workflow assigns': async w => {
    let total = 0;
    const ids: string[] = [];
    for (let page = 0; page < 3; page++) total += await w.step('read', () => io.read(page, total));
    ids.push(await w.step('book', io.book));
    return { total, ids };
  },
  'a variable of the step with the same name': async w => {
    const cents = 1;
    await w.step('read', () => {
      let cents = 0;
      for (const line of io.lines()) cents += line;
      return cents;
    });
    return cents;
  },
  'a counter that only its step reads': async (w, skus) => {
    let tries = 0;
    for (const sku of skus) await w.step('hold', () => io.hold(sku, tries++));
  },
  'a client that each step creates if it is missing': async w => {
    let client: any;
    await w.step('a', () => (client ??= io.connect()).a());
    await w.step('b', () => {
      if (!client) client = io.connect();
      return client.b();
    });
  },
  'a variable that the workflow assigns again': async w => {
    let page: unknown;
    page = await w.step('read', () => (page = io.read()));
    return page;
  },
  'a read before the step': async (w, text) => {
    w.log(text);
    await w.step('send', () => io.send((text = text.trim())));
  },
  'a read on another path': async (w, url) => {
    if (!url) {
      await w.step('upload', () => io.mail((url = io.upload())));
      return;
    }
    await w.step('mail', () => io.mail(url));
  },
  'a new variable in each pass': async (w, skus) => {
    for (const sku of skus) {
      let name = sku;
      w.log(name);
      await w.step('hold', () => io.hold((name = name.trim())));
    }
  },
  'another field': async (w, order) => {
    await w.step('charge', () => {
      order.key = io.key();
      return io.charge(order);
    });
    const { id } = order;
    return [id, order.total];
  },
  'data from outside': async w => {
    const [alias, services] = [mock, { mock }];
    await w.step('a', () => [alias.calls.push(callCount++), services.mock.count++]);
    return [alias, services, callCount];
  },
  'a method of an unknown object': async (w, { price }) => {
    const queue = io.queue();
    await w.step('a', () => [queue.push(1), price.add(1)]);
    return [queue, price];
  },
  'a handler that changes variables': async w => {
    const voters = new Set<unknown>();
    let isClosed = false;
    w.onSignal(io.vote, by => voters.add(by));
    w.onUpdate(io.close, () => (isClosed = true));
    return await w.condition(() => isClosed || voters.size > 2);
  },
  'an inner function whose parameter has the name of the context': async w => {
    io.each((w: any) => {
      w.sleep(1);
    });
    await w.sleep(1);
  },
  'another object with the same members': async (_, input) => {
    input.sleep(1);
    return [seeded.random(), seeded.randomUUID()];
  },
  'waits that are kept': async (w, { isUrgent }) => {
    const deadline = w.sleep('1h');
    const reminder = isUrgent ? w.sleep('1m') : undefined;
    if (reminder) await reminder;
    await waitFor(w, w.sleep('1s'));
    void w.signal(io.stop).then(() => w.log('stopped'));
    await (isUrgent && w.sleep(1));
    return w.any({ deadline, bid: w.signal(io.bid) });
  },
  'a wait that an arrow function returns': async w => {
    const pause = () => w.sleep('1h');
    while (!(await w.condition(() => true))) await pause();
  },
  'steps that nothing awaits': async w => {
    w.step('audit', io.audit);
    void w.child(io.flow, '1', 1, { detached: true });
  },
  'randomness in steps': async w => {
    const make = () => randomUUID();
    await w.step('a', make, { undo: () => Math.random() });
    await w.step(
      'b',
      io.withRetries(() => randomInt(9)),
    );
    await retried(w, 'c', () => [1].map(() => crypto.randomUUID()));
    w.onFailure('d', make);
    return [w.run('e', make), w.run('f', Math.random), w.random(), w.uuid(), Date.now()];
  },
  'randomness for a log': async w => {
    const trace = randomUUID().slice(0, 8);
    w.log(`began ${trace}`);
    io.logger.info({ trace, sample: Math.random() }, 'began');
  },
  'randomness for a metric': async w => {
    if (!w.isReplaying && Math.random() < 0.01) io.count('orders');
  },
  'a default that the caller replaces': async w => {
    const pick = (random = Math.random) => random();
    const { random } = { random: Math.random, ...(w as object) };
    return [pick(w.random), random(), nodeCrypto.createHash('sha1')];
  },
  'a compensation after its value': async w => {
    let id: string | undefined;
    id = await w.step('book', io.book, { undo: ({ result }) => io.cancel(result) });
    w.onFailure('cancel', () => io.cancel(id));
    id = await w.step('move', io.move);
  },
  'a value before the next wait': async (w, known) => {
    let id: string | undefined;
    w.onFailure('cancel', () => io.cancel(id));
    if (!known) await w.sleep(1);
    id = w.uuid();
    await w.step('book', () => io.book(id));
  },
  'the value of the pass before': async (w, versions) => {
    let previous: unknown;
    for (const version of versions) {
      w.onFailure('restore', () => io.restore(previous));
      previous = await w.step('install', () => io.install(version));
    }
  },
  'a wait that is not a step': async w => {
    let id: string | undefined;
    w.onFailure('cancel', () => io.cancel(id));
    id = await Promise.resolve(w.id);
  },
  'a finally block that knows of the continuation': async w => {
    let continues = false;
    w.onCancel(io.release);
    try {
      continues = await w.step('work', io.work);
      if (continues) return w.continueAsNew();
    } finally {
      w.log('done');
      if (!continues) await w.step('release', io.release);
    }
  },
  'a continuation after the block': async w => {
    w.onCancel(io.release);
    for (let round = 0; ; round++) {
      try {
        await w.step('work', io.work);
      } finally {
        await w.step('release', io.release);
      }
      if (round > 9) await w.continueAsNew();
    }
  },
  'a finally block and a later handler': async w => {
    await locked(w, async () => {
      if (w.version('clean-up', 1)) w.onCancel(io.release);
      await w.sleep('1h');
    });
  },
  'a finally block and a class with a handler': w => locked(w, () => w.sleep('1h').then(() => new Lease(w))),
  'a finally block that follows no wait': async w => {
    try {
      io.parse();
    } finally {
      await w.step('release', io.release);
    }
  },
  'a finally block without an effect': w => w.sleep('1h').finally(() => w.log(`woken at ${w.now()}`)),
  'a finally block in a step': w => w.step('work', () => io.work().finally(() => io.release(w.id))),
  'a continuation in the block': async w => {
    w.onCancel(io.release);
    try {
      await w.step('work', io.work);
    } finally {
      await w.step('release', io.release);
      await w.continueAsNew();
    }
  },
  recursion: w => countDown(w, 3),
  'other syntax': async (w, { items: [first, ...others] = [], ...rest }) => {
    class Local {
      static #count = 0;
      next = () => Local.#count++;
    }
    function* numbers() {
      yield Math.random();
    }
    outer: for (const key in rest) {
      switch (key) {
        case `${first}`:
          continue outer;
        default:
          console.log(w, others?.[0]?.(), /w.sleep()/, new Local());
      }
    }
    return w.step('sum', () => [...numbers()]);
  },
};

export const wrongHandlers: Record<string, Handler> = {
  state(turn, skus) {
    skus.forEach(async (sku: string) => {
      turn.state.total += await io.price(sku); // state
    });
    return turn.state.total;
  },
  'part of the state': async ({ state: { lines } }, skus) => {
    skus.forEach(async (sku: string) => lines.push(await io.price(sku))); // part of the state
  },
  variable: async (turn, skus) => {
    let total = await io.fee();
    skus.forEach(async (sku: string) => (total += await io.price(sku))); // variable
    turn.state.total = total;
  },
  send: (turn, skus) => {
    skus.forEach(async (sku: string) => turn.send('orders', 'price', await io.price(sku))); // send
  },
};

export const rightHandlers: Record<string, Handler> = {
  'a loop that waits': async (turn, skus) => {
    for (const sku of skus) turn.state.total += await io.price(sku);
    await Promise.all(skus.map(async (sku: string) => turn.state.lines.push(await io.price(sku))));
  },
  'a change before the await': (turn, skus) => {
    skus.forEach(async (sku: string) => {
      if (!sku) return void (await io.warn());
      turn.state.count++;
      await io.audit(sku);
      io.log(turn.id, turn.state.count);
    });
  },
  'a handler that waits in another way': async (turn, skus) => {
    skus.forEach(async (sku: string) => (turn.state.total += await io.queue.add(sku)));
    await io.queue.onIdle();
  },
  'a stream': turn => io.stream().forEach(async (sku: string) => turn.state.lines.push(await io.price(sku))),
  'a promise of its own': (turn, skus) =>
    new Promise<void>(resolve =>
      skus.forEach(async (sku: string) => turn.state.lines.push(await io.price(sku)) === skus.length && resolve()),
    ),
};
