// The application's server logs users in, issues their tokens, and serves the page. No chat message passes through it.
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import { allow, connect } from 'posthorn';
import { answer, chat, decide, text } from './chat.js';

// A stand-in for your own login.
const users = [
  { name: 'anna', password: 'anna', mayApprove: false },
  { name: 'bob', password: 'bob', mayApprove: true },
];
const room = 'lobby';
const url = (process.env.TOKENS_URL ?? 'ws://127.0.0.1:8081').split(',');
const expiresAfter = Number(process.env.TOKEN_MS ?? 600_000);
const sdk = new URL('..', import.meta.resolve('posthorn/browser'));
const client = await connect();

async function respond(request: IncomingMessage): Promise<[status: number, type: string, body: string | Buffer]> {
  const user = users.find(one => request.headers.authorization === `Basic ${btoa(`${one.name}:${one.password}`)}`);
  if (!user) return [401, 'text/plain', 'Log in as anna or bob. The password is the name.'];
  const { name, mayApprove } = user;
  const path = request.url ?? '';
  if (path === '/session') return [200, 'application/json', JSON.stringify({ name, mayApprove, room, url })];
  if (path === '/token') {
    const rules = [
      allow(chat, room, ['say', 'recent']),
      allow(answer, { prefix: `${room}.` }, mayApprove ? [text, 'progress', decide] : [text, 'progress']),
    ];
    return [200, 'text/plain', (await client.tokens.create({ subject: name, expiresAfter, allow: rules })).token];
  }
  if (path === '/') return [200, 'text/html', await readFile(new URL('index.html', import.meta.url))];
  if (path === '/page.js') return [200, 'text/javascript', await readFile(new URL('page.js', import.meta.url))];
  const file = /^\/posthorn((?:\/[\w-]+)+\.js)$/.exec(path)?.[1];
  return file
    ? [200, 'text/javascript', await readFile(new URL(`.${file}`, sdk))]
    : [404, 'text/plain', 'No such page'];
}

const port = Number(process.env.PORT ?? 8080);
createServer(async (request, response) => {
  const [status, type, body] = await respond(request).catch((error: Error) => {
    console.error(error.message);
    return [503, 'text/plain', 'Try again later'] as const;
  });
  if (status === 401) response.setHeader('www-authenticate', 'Basic realm="agent-chat"');
  response.writeHead(status, { 'content-type': `${type}; charset=utf-8`, 'cache-control': 'no-store' }).end(body);
}).listen(port, '127.0.0.1', () => console.log(`the chat is at http://127.0.0.1:${port}`));
