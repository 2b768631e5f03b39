// The messages on which durable actors fail go to the queue `parked`, so that the actors go on.

import { apiPath, ask } from '../app/api';
import { link } from '../app/router';
import type { Move, MovePlan } from '../live/moves';
import { actorLabel } from '../live/names';
import { usePoll } from '../live/polled';
import { Act } from '../parts/act';
import { untilOver } from '../parts/moves';
import { Sheet } from '../parts/sheet';
import { dropLine, showLine } from '../parts/toasts';
import { counted, shortened } from '../parts/words';

/** The response has one part for each node that runs some of the actors. */
type Part<T> = T & { error?: string };

function askToPark<T>(names: string[], query: string, signal?: AbortSignal): Promise<Part<T>[]> {
  return ask('POST', `/api/actors/park${query}`, { names, filter: 'failures>0' }, signal ? { signal } : {});
}

const sentBy = (moves: Move[]) =>
  counted(
    moves.reduce((sum, one) => sum + one.sent, 0),
    'message',
  );

async function park(actors: string[]): Promise<string> {
  const parts = await askToPark<Move>(actors, '');
  const moves = await Promise.all(parts.filter(part => !part.error).map(move => untilOver(move)));
  const id = moves[0]?.id ?? 0;
  const sendBack = (move: Move) =>
    ask<Move>('POST', apiPath('queues', '/', 'parked', 'send-back'), { filter: `move:${move.id}`, erase: true });
  const undo = async () => {
    dropLine(id);
    const undone: Move[] = [];
    for (const move of moves) if (move.sent > 0) undone.push(await untilOver(await sendBack(move)));
    return `${sentBy(undone)} sent back`;
  };
  const acts = (
    <>
      <a href={link('queues', '/', 'parked')} onClick={() => dropLine(id)}>
        Open parked
      </a>
      <Act run={undo}>Undo</Act>
    </>
  );
  const why = parts.find(part => part.error)?.error ?? moves.find(move => move.why)?.why;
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
  const plan = (signal: AbortSignal) => askToPark<Partial<MovePlan>>(actors, '?plan', signal);
  const { value: plans, error } = usePoll(plan, actors.join('\n'), 10_000).answer.value;
  const count = plans?.reduce((sum, one) => sum + (one.count ?? 0), 0);
  const fault = error?.reason ?? plans?.map(part => part.error ?? part.why).find(Boolean);
  const who = actors.length === 1 ? shortened(actorLabel(actors[0] ?? '')) : counted(actors.length, 'actor');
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
      {fault && <p class="fault">{shortened(fault, 200)}</p>}
    </Sheet>
  );
}
