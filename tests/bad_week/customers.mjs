// The customers of the storefront: see tests/e2e/bad_week. Release 1 also runs on the SDK and the nodes of 0.5.0.
import { actor, serve } from 'posthorn';

const isFirst = process.env.POSTHORN_RELEASE === '1';

const lists = {
  bySpent: state => state.spent > 0 && { sort: state.spent },
  waiting: state => state.isWaiting && { sort: 0 },
};

const customer = actor('customer', {
  state: { joined: 0, spent: 0, points: 0, wakeups: 0, isWaiting: false },
  on: {
    join(turn) {
      turn.state.joined++;
    },
    bill(turn, { count }) {
      turn.state.spent += process.env.BILLS_TWICE && turn.state.spent > 0 ? 2 * count : count;
    },
    earn(turn) {
      turn.state.points++;
    },
    remind(turn, { at }) {
      turn.state.isWaiting = true;
      turn.remind(customer, 'offer', { at }).wake();
    },
    wake(turn) {
      turn.state.wakeups++;
      turn.state.isWaiting = false;
    },
  },
  queries: { points: state => state.points },
  subscriptions: [{ topic: 'points', message: 'earn' }],
  // The first deploy adds the lists, and builds them for all stored actors.
  ...(isFirst ? {} : { lists }),
});

// A schedule sends it each second of the clock. `wrong` has the first times that were repeated, out of order, or early.
const till = actor('till', {
  state: { last: 0, count: 0, wrong: [] },
  on: {
    tick(turn, m) {
      const { state } = turn;
      const time = Date.parse(m.time);
      const isWrong = (state.count > 0 && time !== state.last + 1000) || time > Date.now() + 5000;
      if (isWrong && state.wrong.length < 10) state.wrong.push([state.last, time]);
      state.last = time;
      state.count++;
    },
  },
  queries: { read: state => state },
});

await serve('customers', [customer, till], { shards: 3 });
