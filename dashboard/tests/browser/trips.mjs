// The worker of runs.test.ts. It needs the npm package, built in sdk/typescript.

import { activity, actor, reject, serve, signal, workflow } from '../../../sdk/typescript/dist/index.js';

/** Describes a message without validating it. */
const described = schema => ({
  '~standard': { version: 1, vendor: 'test', validate: value => ({ value }), jsonSchema: { input: () => schema } },
});

// Pydantic writes schemas in this shape.
const wish = described({
  $defs: { Address: { type: 'object', properties: { city: { type: 'string' } }, required: ['city'] } },
  type: 'object',
  properties: {
    ticket: { type: 'integer', description: 'The number on the ticket' },
    seat: { type: 'string', enum: ['aisle', 'window'], default: 'aisle' },
    home: { anyOf: [{ $ref: '#/$defs/Address' }, { type: 'null' }] },
    bags: { type: 'array' },
    loop: { $ref: '#/properties/loop' },
  },
  required: ['ticket'],
});

const go = signal('go');
const mail = activity('mail', () => 'sent');

const desk = actor('desk', {
  state: { count: 0 },
  on: {
    add: turn => ({ count: ++turn.state.count }),
    book: (turn, { id }) => turn.send(trip, id).start({}),
    wave: (turn, { to }) => turn.send(to, go, {}),
    refuse() {
      throw reject('the desk is closed');
    },
  },
});

const hotel = workflow('hotel', async (w, { guest }) => {
  w.send(guest, go, {});
});

const trip = workflow('trip', async w => {
  await w.call(desk, 'asked').add({});
  w.send(desk, 'told').add({});
  w.send('postcards', 'card', {});
  w.publish('amq.topic', 'trip', {});
  await w.activity(mail, {});
  await w.child(hotel, w.id, { guest: `trip/${w.id}` });
  await w.signal(go);
  await w.signal(go);
  await w.sleep('1h');
});

const flight = workflow('flight', { input: wish }, async w => {
  await w.signal(go);
  return 'landed';
});

const client = await serve('travel', [desk, mail, hotel, trip, flight]);
await client.start(flight, 'sdk', { ticket: 1 });
