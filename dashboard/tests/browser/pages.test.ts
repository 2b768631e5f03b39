// A real browser looks at a real node. Numbers in brackets are those of the list in dashboard/README.md.

import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { after, afterEach, before, test } from 'node:test';
import { longTest } from './form';
import {
  closeBrowser,
  closePages,
  freePort,
  loaded,
  look,
  lookFromOutside,
  nodeIsAway,
  pagesInMenu,
  signIn,
  TestNode,
  until,
  visit,
} from './node';
import { signInToOverview } from './scenarios';

let node: TestNode;

before(async () => {
  node = await TestNode.start();
});
afterEach(closePages);
after(async () => {
  await closeBrowser();
  await node.end();
});

test('[1] a wrong password is told; with a right one the asked address opens, or the overview', async () => {
  const first = await lookFromOutside(node, '/queues?name=orders', { provokes: /status of 401/ });
  await first.page.getByLabel('Name').fill('guest');
  await first.page.getByLabel('Password').fill('wrong');
  await first.page.getByRole('button', { name: 'Sign in' }).click();
  await first.page.getByText('Name or password is wrong').waitFor();
  await signIn(first.page);
  await first.page.getByRole('heading', { name: 'Queues' }).waitFor();
  assert.equal(new URL(first.page.url()).search, '?name=orders');
  await closePages();
  await signInToOverview(node);
});

test('who signs out sees nothing any more', async () => {
  const { page, context } = await look(node, '/queues', { provokes: /status of 401/ });
  await page.getByRole('button', { name: 'guest', exact: true }).click();
  await page.getByRole('button', { name: 'Sign out guest' }).click();
  await page.getByRole('button', { name: 'Sign in' }).waitFor();
  await page.reload();
  await page.getByRole('button', { name: 'Sign in' }).waitFor();
  await context.close();
});

test('[14] a name that is markup is its characters on every page, in the palette and in the title', async () => {
  const evil = '<img src=x onerror=alert(1)>';
  const name = encodeURIComponent(evil);
  await node.declare(evil);
  await node.declare(`${evil} log`, { 'x-queue-type': 'stream' });
  await node.declare('dies', { 'x-max-length': 0, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': evil });
  await node.publish('dies', [`${evil} as a body`]);
  await node.ask('PUT', `exchanges/%2F/${name}`, { type: 'topic', durable: true });
  await node.ask('POST', `bindings/%2F/e/amq.topic/q/${name}`, { routing_key: '#' });
  await node.ask('PUT', `users/${name}`, { password: evil, tags: ['management'] });
  await node.ask('PUT', `policies/%2F/${name}`, { pattern: 'nothing', definition: { 'max-length': 1 } });
  await look(node, '/', { user: evil, password: evil });
  const { page } = await look(node, '/');
  const actor = `/supervision?actor=${encodeURIComponent(`/vhosts/%2F/queues/${evil.replaceAll(' ', '%20')}`)}`;
  const naming = [
    '/',
    actor,
    '/queues',
    '/exchanges',
    '/exchanges/%2F/amq.topic',
    '/streams',
    '/access',
    '/policies',
    '/events',
    `/queues/%2F/${name}`,
  ];
  for (const path of new Set([...(await pagesInMenu(page)), ...naming])) {
    await visit(page, path);
    await loaded(page);
    if (naming.includes(path)) await page.locator('main').getByText(evil).first().waitFor({ state: 'attached' });
    assert.equal(await page.locator('img').count(), 0, path);
  }
  await page
    .getByRole('row')
    .filter({ hasText: `${evil} as a body` })
    .waitFor();
  assert.equal(await page.title(), `(1) 1 dead letter in ${evil} – ${evil} – Posthorn`);
  await page.keyboard.press('Control+k');
  await page.getByRole('dialog').getByRole('combobox').fill('<img');
  await page.getByRole('option', { name: evil }).first().waitFor();
  assert.equal(await page.locator('img').count(), 0);
});

longTest(
  '[15] a monitoring user presses every control, and none is refused; a forbidden page names its tag',
  async () => {
    await node.ask('PUT', 'users/watcher', { password: 'watch', tags: ['monitoring'] });
    await node.ask('PUT', 'permissions/%2F/watcher', { configure: '', write: '', read: '^watched$' });
    for (const queue of ['watched', 'secret']) {
      await node.declare(queue);
      await node.publish(queue, ['one']);
    }
    // A refusal is an error on the console, which fails the test.
    const { page, context } = await look(node, '/', { user: 'watcher', password: 'watch' });
    await context.grantPermissions(['clipboard-write']);
    const inner = [
      '/queues/%2F/watched',
      '/queues/%2F/secret',
      '/exchanges/%2F/amq.topic',
      '/supervision?actor=/vhosts/%252F/queues/secret',
    ];
    const controls = page.locator('main :is(button:enabled, a.button, [data-at="0"]):visible');
    let pressed = 0;
    for (const path of [...(await pagesInMenu(page)), ...inner]) {
      for (let index = 0; ; index++) {
        await visit(page, path);
        await loaded(page);
        const isThere = await controls.evaluateAll((all, at) => {
          (all[at] as HTMLElement | undefined)?.click();
          return at < all.length;
        }, index);
        if (!isThere) break;
        pressed++;
        await loaded(page);
        await page.evaluate(() => {
          document.querySelector<HTMLElement>('dialog[open] .go:enabled')?.click();
          document.querySelector<HTMLDialogElement>('dialog[open]')?.close();
        });
      }
    }
    assert.ok(pressed > 50, `only ${pressed} controls were pressed`);
    await page.goto(`${node.address}/access`);
    await page.getByText('Access needs the tag administrator').waitFor();
    assert.equal(await page.getByRole('link', { name: 'Access' }).count(), 0);
  },
);

test('[16] the page of another site changes nothing, and its WebSocket does not open', async t => {
  // A browser sends the cookie along from another port of the same machine, so that only the node can refuse.
  const port = await freePort();
  const site = createServer((_, answer) => answer.setHeader('Content-Type', 'text/html').end('<h1>Elsewhere</h1>'));
  await new Promise<void>(done => site.listen(port, '127.0.0.1', done));
  t.after(() => site.close().closeAllConnections());
  const { page, context } = await look(node, '/', { provokes: /status of 403|CORS|ERR_FAILED|ERR_BLOCKED|code: 403/ });
  const tryAll = () =>
    page.evaluate(async address => {
      const order = `${address}/api/alarms/memory/raise`;
      await fetch(order, { method: 'POST', mode: 'no-cors', credentials: 'include' }).catch(() => {});
      await fetch(order, { method: 'POST', credentials: 'include', headers: { 'X-Posthorn': '1' } }).catch(() => {});
      const socket = new WebSocket(`${address.replace('http', 'ws')}/live`, 'posthorn.live.1');
      return new Promise(tell => {
        socket.onopen = () => tell('open');
        socket.onerror = () => tell('refused');
      });
    }, node.address);
  const isRaised = async () => (await node.ask<{ by_hand: boolean }[]>('GET', 'alarms')).some(one => one.by_hand);
  assert.deepEqual([await tryAll(), await isRaised()], ['open', true], 'from the node’s own page');
  await node.ask('POST', 'alarms/memory/clear');
  await context.unrouteAll();
  await page.goto(`http://127.0.0.1:${port}/`);
  assert.deepEqual([await tryAll(), await isRaised()], ['refused', false]);
});

test('[17] the node goes and comes back: grey data with its time, then why and what changed, at the same place', async t => {
  const own = await TestNode.start();
  t.after(() => own.end());
  const queues = Array.from({ length: 200 }, (_, index) => ({
    name: `keeps-${100 + index}`,
    vhost: '/',
    durable: true,
  }));
  await own.ask('POST', 'definitions', { queues });
  for (const name of ['fleeting', 'passing']) await own.ask('PUT', `queues/%2F/${name}`, { durable: false });
  await own.publish('fleeting', ['one', 'two', 'three']);
  const { page } = await look(own, '/queues?sort=name', { provokes: nodeIsAway });
  await page.getByText('All is well.').waitFor();
  const table = page.getByRole('grid');
  await table.evaluate(it => it.scrollTo(0, 1400));
  const row = page.getByRole('row').filter({ hasText: 'keeps-160' });
  await row.waitFor();
  await own.stop();
  await page.getByText(/No connection for .* Showing data from .*\d\d:\d\d:\d\d/).waitFor();
  assert.ok(await row.isVisible());
  assert.equal(await table.evaluate(it => getComputedStyle(it.closest('main > *')!).filter), 'grayscale(1)');
  assert.ok(await page.getByRole('button', { name: 'New queue…' }).isDisabled());
  await own.run();
  const banner = page.getByText('Since then');
  assert.match(
    await banner.innerText(),
    /^The node restarted at .*, after being down for \d+ s\. Why: the previous run was stopped by SIGTERM\. Since then: 2 queues fewer, 3 messages fewer\.$/,
  );
  await page.getByText('200 queues').waitFor();
  assert.equal(await table.evaluate(it => it.scrollTop), 1400);
  await until(() => page.getByRole('button', { name: 'New queue…' }).isEnabled());
  await own.stop('SIGKILL');
  await own.run();
  await banner.filter({ hasText: 'Why: the previous run ended without a clean shutdown' }).waitFor();
});

longTest('[23] each page says why it is empty, and what to do next', async t => {
  const fresh = await TestNode.start();
  t.after(() => fresh.end());
  const { page } = await look(fresh, '/', { provokes: /status of 404.*nowhere/ });
  const sentences: Record<string, RegExp> = {
    '/': /All is well/,
    '/supervision': /Nothing failed in this period/,
    '/queues': /No queue yet.*posthorn bench/,
    '/exchanges?name=zzz': /0 of \d+ match “zzz”.*Clear/,
    '/connections': /No connections/,
    '/streams': /No stream yet/,
    '/topics': /No topic yet/,
    '/consumer-groups': /No consumer group yet/,
    '/transactions': /No unfinished transaction/,
    '/actors': /No durable actor yet/,
    '/access?name=zzz': /0 of 1 match “zzz”.*Clear/,
    '/policies': /No policy yet.*posthorn policies set/,
    '/events?to=1000': /No events in this period.*Show all/,
    '/links': /No shovel or upstream yet/,
    '/trace': /No trace yet/,
    '/queues/%2F/nowhere': /Not found/,
    '/nowhere': /Page not found/,
  };
  for (const [path, sentence] of Object.entries(sentences)) {
    await visit(page, path);
    await page.locator('main', { hasText: sentence }).waitFor();
  }
});

longTest('[23] each page has its frame and grey lines while it loads, and says what fails since when', async () => {
  const { page } = await look(node, '/nowhere', { provokes: /status of 503/ });
  const reason = 'the disk is full';
  let fail = () => {};
  let failing = Promise.resolve();
  await page.routeWebSocket(/live/, socket => {
    socket.send(JSON.stringify({ op: 'hello', node: 'mq1', nodes: ['mq1'], clustered: false }));
    socket.onMessage(async said => {
      const { op, id } = JSON.parse(String(said));
      await failing;
      if (op === 'want') socket.send(JSON.stringify({ id, error: { status: 503, reason } }));
    });
  });
  const asked = /\/api\/(?!session|users\/guest\/permissions)/;
  const breakRequests = () =>
    page.route(asked, route => failing.then(() => route.fulfill({ status: 503, json: { reason } })).catch(() => {}));
  await breakRequests();
  for (const path of await pagesInMenu(page)) {
    failing = new Promise(done => {
      fail = done;
    });
    await (path === '/' ? page.goto(node.address) : visit(page, path));
    await page.locator('.shell main .loading').first().waitFor();
    assert.ok(await page.locator('.menu').isVisible());
    fail();
    await page
      .getByText(/the disk is full, since .*\d\d:\d\d.* Retrying/)
      .first()
      .waitFor()
      .catch(async () => assert.fail(`${path} says: ${await page.innerText('main')}`));
  }
  await page.unroute(asked);
  await visit(page, '/events');
  const table = page.getByRole('grid').first();
  await table.waitFor();
  await breakRequests();
  await page.getByText(/the disk is full, since .* showing data from/).waitFor();
  assert.equal(await table.evaluate(it => getComputedStyle(it).opacity), '0.55');
});

longTest('[23] a forbidden page is not in the menu, and says which tag it needs', async () => {
  await node.ask('PUT', 'users/clerk', { password: 'clerk', tags: ['management'] });
  const all = await pagesInMenu((await look(node, '/')).page);
  const { page } = await look(node, '/', { user: 'clerk', password: 'clerk' });
  const own = await pagesInMenu(page);
  for (const path of ['/', '/supervision', '/actors', '/access', '/events']) assert.ok(!own.includes(path), path);
  await page.getByRole('heading', { name: 'Queues' }).waitFor();
  for (const path of all.filter(one => one !== '/' && !own.includes(one))) {
    await visit(page, path);
    await page.getByRole('heading', { name: /needs the tag (monitoring|administrator)$/ }).waitFor();
  }
});
