// Runs the commands of amqp10_stage.py with rhea, and reports what the library sees as events. amqp10_rhea.py starts it.
const fs = require('node:fs');
const readline = require('node:readline');
const rhea = require('rhea');

const { types } = rhea;
const objects = new Map();

function keep(key, made) {
  objects.set(key, Object.assign(made, { key }));
  return made;
}

function print(key, value) {
  const writer = new types.Writer();
  writer.write(types.wrap([key, value]));
  process.stdout.write(`${writer.toBuffer().toString('hex')}\n`);
}

// Calls `observe` with the arguments of each call of a method. It reaches the fields for which rhea has no interface.
function before(object, method, observe) {
  const original = object[method];
  object[method] = (...values) => {
    observe(...values);
    return original.apply(object, values);
  };
}

function reportEnd(subject, kind, error) {
  const fields = error && { condition: error.condition ?? 'io', description: error.description ?? error.message };
  print(subject.key, { end: [kind, fields && types.wrap_error(fields)] });
}

// rhea only logs some violations, such as a transfer without credit; an exception ends the connection. It also logs the types of
// transactions, which it does not know.
console.error = console.warn = (text) => {
  if (!/^(unrecognised outcome|Unknown terminus)/.test(text)) throw new Error(text);
};

types.wrap_delivery_state = (state) => state; // rhea declares this type for transfers, but does not define it.

let lastPayload;
before(rhea.message, 'decode', (payload) => { lastPayload = payload; });

function transportOptions({ port, tls, websocket }) {
  const secure = tls && { servername: 'localhost', ca: fs.readFileSync(tls.ca), cert: fs.readFileSync(tls.cert), key: fs.readFileSync(tls.key) };
  if (!websocket) return { host: '127.0.0.1', port, transport: tls ? 'tls' : 'tcp', tcp_no_delay: true, ...secure };
  const url = `${tls ? 'wss' : 'ws'}://127.0.0.1:${port}/ws`;
  return { connection_details: rhea.websocket_connect(require('ws'))(url, ['binary', 'AMQPWSB10', 'amqp'], secure) };
}

function mechanismsOf(login) {
  if (!login) return undefined;
  const mechanisms = rhea.sasl.client_mechanisms();
  if (login === 'EXTERNAL') mechanisms.enable_external();
  else if (login === 'ANONYMOUS') mechanisms.enable_anonymous('anonymous');
  else mechanisms.enable_plain(...login);
  return mechanisms;
}

function beginSession(connection, window) {
  const session = connection.create_session({ incoming: window });
  session.on('session_open', () => print(connection.key, { remote: connection.remote.open.described() }));
  session.on('session_close', () => reportEnd(connection, 'end', session.error));
  before(session, 'on_flow', ({ performative: { properties } }) => {
    if (properties) print(connection.key, { active: Boolean(properties['rabbitmq:active']) });
  });
  before(session, 'on_attach', ({ performative: { name, role, source, target } }) => {
    print(session.links[name].key, { terminus: role ? target : source });
  });
  before(session, 'output', (frame, payload) => {
    const delivery = payload && session.outgoing.deliveries.by_id(frame.delivery_id);
    if (delivery?.state) frame.state = delivery.state;
    if (delivery?.aborted && !frame.more) frame.aborted = true;
  });
  session.begin();
  return session;
}

const commands = {
  connect(key, options) {
    const connection = keep(key, rhea.connect({
      ...options, ...transportOptions(options), sasl_mechanisms: mechanismsOf(options.login), reconnect: false, autoaccept: false, credit_window: 0,
    }));
    connection.on('connection_close', ({ error }) => reportEnd(connection, connection.remote.close ? 'close' : 'eof', error));
    for (const event of ['error', 'protocol_error']) connection.on(event, (error) => reportEnd(connection, 'eof', error));
    connection.on('disconnected', ({ error }) => reportEnd(connection, 'eof', error));
    before(connection.amqp_transport, 'read', (bytes) => {
      if (bytes.length >= 8 && bytes.readUInt32BE() === 8) print(key, { heartbeat: true });
    });
    connection.onlySession = beginSession(connection, options.window);
  },

  attach(key, { connection, role, source, target, ...options }) {
    const kind = role ? 'receiver' : 'sender';
    const link = keep(key, objects.get(connection).onlySession[`open_${kind}`](options));
    Object.assign(link.local.attach, { source, target });
    link.on(`${kind}_close`, () => reportEnd(link, 'detach', link.error));
    link.on('message', ({ delivery }) => {
      print(key, { delivery: [keep(`rhea${objects.size}`, delivery).key, lastPayload, Boolean(delivery.remote_settled)] });
    });
    link.on('settled', ({ delivery: { key: settled, remote_state: state } }) => {
      print(settled, role ? { is_settled: true } : { state: state?.described?.() ?? state });
    });
    link.on('receiver_drained', () => { link.drain = false; });
    link.on(`${kind}_flow`, () => print(key, {})); // This wakes a wait for credit.
  },

  flow(key, { credit, drain }) {
    Object.assign(objects.get(key), { drain }).add_credit(credit);
  },

  credit: (key) => objects.get(key).credit,

  is_draining: (key) => objects.get(key).drain,

  encode: (_, { payload }) => rhea.message.encode(rhea.message.decode(payload)),

  send(key, { link, payload, ...fields }) {
    Object.assign(keep(key, objects.get(link).send(payload, undefined, 0)), fields);
  },

  update: (key, { state, settled }) => objects.get(key).update(settled, state),

  detach: (key, { closed }) => objects.get(key)[closed ? 'close' : 'detach'](),

  close: (key) => objects.get(key).close(),

  mute(key) {
    objects.get(key).socket.write = () => {};
  },
};

readline.createInterface({ input: process.stdin }).on('close', () => process.exit()).on('line', (line) => {
  const [command, key, options] = new types.Reader(Buffer.from(line, 'hex')).read().value;
  const result = commands[command.value](key.value, types.unwrap_map_simple(options));
  setImmediate(() => print(null, result)); // rhea has written the frames by then.
});
