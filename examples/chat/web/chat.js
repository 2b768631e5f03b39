// The chat in a browser, over STOMP on a WebSocket. It needs no library, because the node sends one frame per
// WebSocket message, and no header here contains a character that needs escaping.
const element = id => document.getElementById(id);
const port = Number(new URLSearchParams(location.search).get('port') ?? 5672);
const address = `ws://127.0.0.1:${port}/ws`;
let socket;
let room = null;

function sendFrame(command, headers, body = '') {
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}\n`);
  socket.send(`${command}\n${lines.join('')}\n${body}\0`);
}

function parseFrame(text) {
  const blank = text.indexOf('\n\n');
  const [command, ...lines] = text.slice(0, blank).split('\n');
  return { command, headers: Object.fromEntries(lines.map(line => line.split(':'))), body: text.slice(blank + 2, -1) };
}

// Sends JSON to the member's durable actor. The header `type` selects the handler.
function tellMember(type, message, headers = {}) {
  const destination = `/amq/queue/member/${encodeURIComponent(element('name').value)}`;
  sendFrame('SEND', { destination, type, 'content-type': 'application/json', persistent: true, ...headers },
    JSON.stringify(message));
}

function setStatus(text, canSend) {
  element('status').textContent = text;
  element('send').disabled = element('room').disabled = !canSend;
}

function enterRoom() {
  if (room) sendFrame('UNSUBSCRIBE', { id: 'room' });
  room = element('room').value;
  setStatus(`Entering the ${room}…`, false);
  element('lines').replaceChildren();
  sendFrame('SUBSCRIBE', { id: 'room', destination: `/exchange/room.${room}` });
  tellMember('AskScreen', {}, { 'reply-to': '/temp-queue/screen' });
}

function show(said) {
  if (said.room !== room) return;
  const line = document.createElement('p');
  line.append(Object.assign(document.createElement('b'), { textContent: said.from }), said.text);
  line.classList.toggle('own', said.from === element('name').value);
  element('lines').append(line);
  line.scrollIntoView();
}

function onFrame({ command, headers, body }) {
  if (command === 'CONNECTED') return enterRoom();
  if (command === 'ERROR') return socket.onclose({ reason: body });
  if (headers.subscription === 'room') return show(JSON.parse(body));
  element('lines').replaceChildren();
  JSON.parse(body).lines?.forEach(show);
  setStatus(`In the ${room}, over STOMP at ${address}`, true);
}

function connect() {
  room = null;
  socket = new WebSocket(address, 'v12.stomp');
  socket.onopen = () => sendFrame('CONNECT', { 'accept-version': '1.2', login: 'guest', passcode: 'guest' });
  socket.onmessage = event => onFrame(parseFrame(event.data));
  socket.onclose = ({ reason }) => {
    socket.onclose = null;
    setStatus(`${reason || `No connection to ${address}`}. Retrying…`, false);
    setTimeout(connect, 2000);
  };
}

element('room').onchange = enterRoom;
element('say').onsubmit = event => {
  event.preventDefault();
  tellMember('Say', { room, text: element('text').value });
  element('text').value = '';
};
connect();
