// The picture of the supervision tree, in a real browser that looks at a node whose actors fail.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, afterEach, describe, type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { longTest } from './form';
import { closeBrowser, closePages, installed, until, visit } from './node';
import { card, drawn, markSize, panel, see, withShop } from './picture';
import { failOrder } from './scenarios';
import { Shop } from './shop';

afterEach(closePages);
after(closeBrowser);

async function aShop(t: TestContext, orders = 300): Promise<Shop> {
  const shop = await Shop.open(orders);
  t.after(() => shop.close());
  return shop;
}

interface Shown {
  restarts: number;
  state: string;
  restarts_left: number;
  last_failure: { at: number } | null;
}
const show = (shop: Shop, path: string) => shop.ask<Shown>('GET', `actors/show?${new URLSearchParams({ path })}`);

/** Kills a worker, once for each number of restarts that is to be left; without any, once. */
async function killWorkers(shop: Shop, rests: (number | null)[] = [null]): Promise<void> {
  for (const rest of rests) {
    await until(async () => (await show(shop, '/user/workers/mailer')).state === 'running');
    await shop.kill('/user/workers/mailer');
    if (rest !== null) await until(async () => (await show(shop, '/user/workers')).restarts_left <= rest);
  }
}

describe('a failure', withShop, () => {
  test('[2] is seen as mark, label and card, and its message is at most two clicks away', async t => {
    const shop = await aShop(t);
    const page = await see(shop);
    assert.deepEqual(await markSize(page), [0, 0]);
    const { seenAt } = await failOrder(shop, page);
    assert.ok((await markSize(page)).every(px => px >= 9));
    await card(page, 'order/73 is failing').click();
    await panel(page).getByText('"amount": -1250').waitFor();
    await panel(page)
      .getByText(/^at the handler of Charge, which threw std::/)
      .waitFor();
    const [problem] = await shop.ask<{ since: number }[]>('GET', 'problems');
    assert.ok(problem!.since <= seenAt, 'the problem is as old as the first failure');
  });

  longTest('[3] of 37 actors for one reason is one card that says 37', async t => {
    const shop = await aShop(t);
    const page = await see(shop);
    for (let order = 100; order < 137; order++) await shop.charge(order, -order);
    await card(page, '37 order actors are failing with the same error').waitFor();
    assert.equal(await card(page, '').count(), 1);
  });

  longTest('[22] with reduced motion, it has an outline instead of a ring, and nothing moves', async t => {
    for (const isCalm of [true, false]) {
      await closePages();
      const shop = await aShop(t);
      const page = await see(shop, '/supervision?at=/actors/order', { isCalm });
      // The upper canvas has only rings, the selection and what the pointer is at. Its strokes are counted, and the
      // clock of rings stands still, so that a slow machine cannot miss one.
      await page.mouse.move(0, 0);
      const watched = await page.evaluateHandle(() => {
        const context = document.querySelectorAll<HTMLCanvasElement>('.picture canvas')[1]!.getContext('2d')!;
        const seen = { strokes: 0 };
        const [stroke, now] = [context.stroke.bind(context), performance.now()];
        context.stroke = () => {
          seen.strokes++;
          stroke();
        };
        performance.now = () => now;
        return seen;
      });
      const shown = page.evaluate(async seen => {
        const place = () => JSON.stringify(document.querySelector('.new-mark')!.getBoundingClientRect());
        while (!document.querySelector('.tip')) await new Promise(requestAnimationFrame);
        const [first, animations] = [place(), document.getAnimations().length];
        for (let frame = 0; frame < 10; frame++) await new Promise(requestAnimationFrame);
        const outline = getComputedStyle(document.querySelector('.new-mark')!).outlineStyle;
        return { outline, hasRing: seen.strokes > 0, moves: animations > 0 || place() !== first };
      }, watched);
      await shop.charge(150, -1);
      const { outline, hasRing, moves } = await shown;
      assert.deepEqual({ outline, hasRing }, { outline: isCalm ? 'solid' : 'none', hasRing: !isCalm });
      assert.ok(!(isCalm && moves), 'something moves');
    }
  });

  longTest('nothing is drawn while nothing changes', async t => {
    const shop = await aShop(t);
    const page = await see(shop, '/supervision?at=/user');
    await until(async () => {
      const before = await drawn(page);
      await new Promise(done => setTimeout(done, 1500));
      return (await drawn(page)) === before;
    });
  });
});

describe('orders', withShop, () => {
  longTest(
    '[5] restarts left fall with each kill and grow back; one failure beyond 0 marks the supervisor above',
    async t => {
      const shop = await aShop(t, 3);
      const page = await see(shop, '/supervision?actor=/user/workers');
      const left = (count: number) =>
        page.waitForFunction(
          text => document.querySelector('aside.actor')?.textContent?.includes(text),
          `${count} of 5 in 10 s`,
        );
      await left(5);
      for (const rest of [4, 3, 2]) {
        await killWorkers(shop);
        await left(rest);
      }
      await card(page, 'workers: 2 restarts left').waitFor();
      await page.getByRole('link', { name: 'workers is running out of restarts' }).waitFor();
      await left(5);
      await killWorkers(shop, [4, 3, 2, 1, 0]);
      assert.equal((await show(shop, '/user/workers')).last_failure, null);
      await killWorkers(shop);
      await card(page, 'workers has failed permanently').waitFor();
      await visit(page, '/supervision');
      // The outline of /user stands in the first column of boxes.
      await page.waitForFunction(() => {
        const canvas = document.querySelector<HTMLCanvasElement>('.picture canvas')!;
        const { data } = canvas.getContext('2d')!.getImageData(0, 0, 20, canvas.height);
        return data.some((red, at) => at % 4 === 0 && red > 240 && Math.abs(data[at + 1]! - 0x7a) < 10);
      });
    },
  );

  test('[7] a queue that is killed under load is taken over, nobody notices, and the page says so', async t => {
    const shop = await aShop(t, 3);
    const page = await see(shop);
    const uri = `amqp://guest:guest@127.0.0.1:${shop.amqpPort}`;
    const bench = promisify(execFile)(installed('posthorn'), [
      'bench',
      '--uri',
      uri,
      '--seconds',
      '300',
      '--rate',
      '500',
      '--json',
    ]);
    t.after(() => bench.child.kill());
    const busy = () =>
      until(async () => {
        const all = await shop.ask<{ name: string; message_stats: { deliver_get: number } }[]>('GET', 'queues/%2F');
        return all.find(one => one.name.startsWith('posthorn-bench') && one.message_stats.deliver_get > 0);
      });
    const actor = `/vhosts/%2F/queues/${(await busy()).name}`;
    await visit(page, `/supervision?${new URLSearchParams({ actor })}`);
    await panel(page).getByRole('button', { name: 'Kill' }).click();
    await page.getByText('was killed and has restarted, and its 1 consumer stayed connected').waitFor();
    assert.equal((await show(shop, actor)).restarts, 1);
    const delivered = (await busy()).message_stats.deliver_get;
    await until(async () => (await busy()).message_stats.deliver_get > delivered + 500);
    await closePages();
    bench.child.kill('SIGINT');
    const report = JSON.parse((await bench).stdout);
    assert.deepEqual([report.nacked, report.returned, report.unconfirmed, report.missing], [0, 0, 0, 0]);
    assert.ok(report.total.consumed > delivered);
  });

  longTest('a supervisor asks first, and Enter alone does nothing', async t => {
    const shop = await aShop(t);
    const page = await see(shop, '/supervision?actor=/amqp');
    await panel(page).getByRole('button', { name: 'Kill…' }).click();
    await page.getByRole('dialog').getByText('the restarted supervisor takes over').waitFor();
    await page.keyboard.press('Enter');
    const { restarts } = await shop.ask<{ restarts: number }>('GET', 'actors/show?path=/amqp');
    assert.equal(restarts, 0);
  });
});

describe('the past', withShop, () => {
  longTest(
    '[6] dragged to before the last start, the time line shows who was down; actions are off, L is live',
    async t => {
      const shop = await aShop(t, 50);
      await killWorkers(shop, [4, 3, 2, 1, 0]);
      await killWorkers(shop);
      const downAt = await until(
        async () =>
          (await shop.ask<{ code: string; since: number }[]>('GET', 'problems')).find(one => one.code === 'given_up')
            ?.since,
      );
      // The group stays down for two seconds, so that a hand can hit that time.
      await until(async () => Date.now() > downAt + 2000);
      const then = downAt + 1000;
      await shop.stop();
      await shop.run();
      const page = await see(shop);
      await page.locator('.past').getByRole('button', { name: 'All' }).click();
      await page.getByText('Nothing has failed').waitFor({ state: 'hidden' });
      assert.equal(await card(page, 'failed permanently').count(), 0);
      const line = page.getByRole('slider');
      const box = (await line.boundingBox())!;
      await page.mouse.move(box.x + box.width - 2, box.y + 30);
      await page.mouse.down();
      // The line grows while time passes, so that the hand corrects itself.
      await until(async () => {
        const [from, to] = await line.evaluate(it => [Number(it.ariaValueMin), Number(it.ariaValueMax)] as const);
        await page.mouse.move(box.x + (box.width * (then - from)) / (to - from), box.y + 30, { steps: 2 });
        return Math.abs(Number(await line.getAttribute('aria-valuenow')) - then) < 400;
      });
      await page.mouse.up();
      await page.getByText('not live').waitFor();
      await card(page, 'workers/mailer has failed permanently').click();
      await panel(page).getByRole('heading', { name: 'Details' }).waitFor();
      const orders = panel(page).getByRole('button', { name: /Kill|Restart|Park/ });
      assert.equal(await orders.count(), 0);
      await page.keyboard.press('l');
      await orders.first().waitFor();
      assert.equal(await card(page, 'failed permanently').count(), 0);
      assert.equal(new URL(page.url()).searchParams.get('time'), null);
    },
  );
});

describe('the list', withShop, () => {
  longTest('has the same actors, by keyboard alone', async t => {
    const shop = await aShop(t);
    const page = await see(shop);
    await page.getByRole('button', { name: 'List' }).click();
    const tree = page.getByRole('tree');
    await tree.getByRole('treeitem', { name: /journal/ }).focus();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await panel(page).getByText('/directory').waitFor();
    assert.equal(await tree.getByRole('treeitem', { selected: true }).count(), 1);
  });
});
