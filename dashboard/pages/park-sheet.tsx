// The messages on which durable actors fail go to the queue `parked`, so that the actors go on.

import { apiPath, ask } from '../app/api';
import { link } from '../app/router';
import type { Move, MovePlan } from '../live/moves';
import { usePoll } from '../live/polled';
import { Act } from '../parts/act';
import { untilOver } from '../parts/moves';
import { Sheet } from '../parts/sheet';
import { dropLine, showLine } from '../parts/toasts';
import { counted, shortened } from '../parts/words';

const failing = { filter: 'failures>0' };
const pathOf = (actor: string) => apiPath('queues', '/', actor, 'park');
const sentBy = (moves: Move[]) =>
  counted(
    moves.reduce((sum, one) => sum + one.sent, 0),
    'message',
  );

/** The node runs eight moves at a time, and others may want some. */
async function fourAtATime<T, R>(all: T[], each: (one: T) => Promise<R>): Promise<R[]> {
  const answers: R[] = [];
  for (let at = 0; at < all.length; at += 4) answers.push(...(await Promise.all(all.slice(at, at + 4).map(each))));
  return answers;
}

async function park(actors: string[]): Promise<string> {
  const moves = await fourAtATime(actors, actor => ask<Move>('POST', pathOf(actor), failing).then(untilOver));
  const id = moves[0]?.id ?? 0;
  const sendBack = (move: Move) =>
    ask<Move>('POST', apiPath('queues', '/', 'parked', 'send-back'), { filter: `move:${move.id}`, erase: true });
  const undo = async () => {
    dropLine(id);
    return `${sentBy(await fourAtATime(moves, move => sendBack(move).then(untilOver)))} sent back`;
  };
  const acts = (
    <>
      <a href={link('queues', '/', 'parked')} onClick={() => dropLine(id)}>
        Open parked
      </a>
      <Act run={undo}>Undo</Act>
    </>
  );
  const why = moves.find(move => move.why)?.why;
  showLine({
    id,
    text: `${sentBy(moves)} parked${why ? `; not all: ${shortened(why, 200)}` : ''}`,
    isFault: !!why,
    acts,
  });
  return '';
}

/** `actors` are names such as "order/7". */
export function ParkSheet({ actors }: { actors: string[] }) {
  const plan = (signal: AbortSignal) =>
    fourAtATime(actors, actor => ask<MovePlan>('POST', `${pathOf(actor)}?plan`, failing, { signal }));
  const { value: plans, error } = usePoll(plan, actors.join('\n'), 10_000).answer.value;
  const count = plans?.reduce((sum, one) => sum + one.count, 0);
  const who = actors.length === 1 ? shortened(actors[0] ?? '') : counted(actors.length, 'actor');
  return (
    <Sheet
      title={`Park the messages that fail in ${who}`}
      verb={count === undefined ? 'Park' : `Park ${counted(count, 'message')}`}
      isCareful
      isReady={!!count}
      run={() => park(actors)}
    >
      <p>
        They go to the queue <b>parked</b>, each with its reason, and all other messages are handled as usual. There you
        can fix them and send them back.
      </p>
      {count === 0 && <p class="muted">No messages are failing there any more.</p>}
      {error && <p class="fault">{error.reason}</p>}
    </Sheet>
  );
}
