// The page. It needs no bundler, and `tsc --checkJs` checks it against the types of chat.ts.
import { connect, remote } from 'posthorn/browser';

/** @import * as app from './chat.js' */
const chat = /** @type {typeof app.chat} */ (remote('chat'));
const answer = /** @type {typeof app.answer} */ (remote('answer'));
const text = /** @type {typeof app.text} */ (remote('text'));
const decide = /** @type {typeof app.decide} */ (remote('decide'));

/** @type {(selector: string, parent?: ParentNode) => any} */
const find = (selector, parent = document) => parent.querySelector(selector);
/** @param {unknown} status */
function showStatus(status) {
  find('[role=status]').textContent = String(status);
}

/** @param {string} path */
async function get(path) {
  const response = await fetch(path);
  if (!response.ok) throw new Error(await response.text());
  return response;
}

const { name, mayApprove, room, url } = await (await get('/session')).json();
const client = await connect({
  url,
  token: async () => (await get('/token')).text(), // The client calls this again when a token has expired.
  onConnection: isConnected => showStatus(isConnected ? `Connected as ${name}` : 'Reconnecting…'),
});

/** @type {(run: string, item: Element) => Promise<void>} */
async function showAnswer(run, item) {
  /** @type {{ attempt: number, value: string }[]} */
  let pieces = [];
  for await (const event of client.read(answer, run, text)) {
    if (event.type === 'value') pieces.push(event);
    else if (event.type === 'retract') pieces = pieces.filter(piece => piece.attempt !== event.attempt);
    else pieces = [];
    find('.text', item).textContent = pieces.map(piece => piece.value).join('');
  }
  item.ariaBusy = 'false';
}

/** @type {(run: string, item: Element) => Promise<void>} */
async function showRequests(run, item) {
  const handle = client.run(answer, run);
  for (const button of item.querySelectorAll('button')) {
    button.disabled = !mayApprove; // Without the right, the node would refuse the signal.
    button.onclick = () => handle.signal(decide, { approve: button.value === 'yes' }).catch(showStatus);
  }
  for await (const call of handle.watchProgress()) {
    find('div', item).hidden = !call;
    if (call) find('i', item).textContent = `The agent wants to ${call.tool} order ${call.order}.`;
  }
}

/** @param {app.Line} line */
function add({ id, by, text, run }) {
  const item = find('li', find('template').content).cloneNode(true);
  item.id = id;
  find('b', item).textContent = by;
  find('.text', item).textContent = text ?? '';
  find('ol').append(item);
  if (!run || text !== undefined) return;
  item.ariaBusy = 'true';
  Promise.all([showAnswer(run, item), showRequests(run, item)]).catch(showStatus);
}

find('form').onsubmit = (/** @type {Event} */ event) => {
  event.preventDefault();
  client
    .call(chat, room)
    .say({ text: find('input').value })
    .catch(showStatus);
  find('input').value = '';
};

for await (const lines of client.watch(chat, room).recent()) {
  for (const line of lines) if (!document.getElementById(`${line.id}`)) add(line);
}
