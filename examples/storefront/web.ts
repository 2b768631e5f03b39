// The web front of the shop. It keeps nothing itself, so any number of copies can run.
import { createServer } from 'node:http';
import { type Actor, connect, PosthornError, remote, signal, type Workflow } from 'posthorn';

// These are in stock.cpp and orders.py. `posthorn types --ts` can write them.
const stock = remote<Actor<{ Add(m: { count: number }): undefined }, { Left(): { count: number } }>>('stock');
const order = remote<Workflow<{ sku: string; count: number }, { sku: string; count: number; payment: string }>>('order');
const paid = signal<{ reference: string }>('paid');

const client = await connect();

const routes: Partial<Record<string, (id: string, query: URLSearchParams) => Promise<unknown>>> = {
  'GET stock': sku => client.query(stock, sku).Left(),
  'POST stock': (sku, query) => client.call(stock, sku).Add({ count: Number(query.get('count')) }),
  'PUT orders': async (id, query) => {
    await client.start(order, id, { sku: query.get('sku') ?? '', count: Number(query.get('count') ?? 1) });
  },
  'GET orders': id => client.run(order, id).result({ timeout: '30s' }),
  'DELETE orders': id => client.run(order, id).cancel('the customer has cancelled'),
  'POST payments': (id, query) => {
    const reference = query.get('reference') ?? '';
    // Without the key, a webhook that is repeated would become a dead letter.
    return client.run(order, id).signal(paid, { reference }, { key: `payment-${reference}` });
  },
};
const statuses: Record<string, number> = { invalid: 400, not_found: 404, rejected: 409 };

async function answer(method = '', target = ''): Promise<[status: number, body: unknown]> {
  try {
    const url = new URL(target, 'http://localhost');
    const [, collection, id] = url.pathname.split('/');
    const route = routes[`${method} ${collection}`];
    return route && id ? [200, (await route(id, url.searchParams)) ?? {}] : [404, { error: 'no such page' }];
  } catch (error) {
    return [error instanceof PosthornError ? (statuses[error.code] ?? 503) : 400, { error: (error as Error).message }];
  }
}

const port = Number(process.env.PORT ?? 8080);
createServer(async (request, response) => {
  const [status, body] = await answer(request.method, request.url);
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`);
}).listen(port, '127.0.0.1', () => console.log(`the shop is at http://127.0.0.1:${port}`));
