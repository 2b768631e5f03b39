// A move stands in a line at the foot: with its progress, Pause and Stop while it runs, and then with Undo.

import { ApiError, apiPath, ask, reasonOf } from '../app/api';
import { goesOn, type Move, toldMove } from '../live/moves';
import { refresh } from '../live/polled';
import { Act } from './act';
import { dropLine, say, showLine } from './toasts';

const followed = new Set<number>();

/** Asks for the move until it is over. */
export async function untilOver(first: Move, onStep: (move: Move) => void = () => {}): Promise<Move> {
  let move = first;
  while (goesOn(move)) {
    onStep(move);
    await new Promise(done => window.setTimeout(done, 300));
    move = await ask<Move>('GET', apiPath('moves', `${move.id}`));
  }
  return move;
}

export async function followMove(first: Move): Promise<void> {
  if (followed.has(first.id)) return;
  followed.add(first.id);
  try {
    show(await untilOver(first, show));
  } catch (error) {
    dropLine(first.id);
    // The node is away, has started again without the move, or is starting.
    const isCutOff = error instanceof ApiError && [0, 404, 503].includes(error.status);
    say(
      isCutOff
        ? 'The connection was lost during the move. No message is lost or duplicated; check what remains.'
        : reasonOf(error),
      true,
    );
  }
  followed.delete(first.id);
  refresh();
}

/** Gives the order. Its line tells the rest, so that the caller has nothing to say. */
export async function startMove(path: string, fields?: object): Promise<string> {
  void followMove(await ask<Move>('POST', `${path}?wait_ms=500`, fields));
  return '';
}

export function undo(id: number): Promise<string> {
  dropLine(id);
  return startMove(apiPath('bin', `${id}`, 'undo'));
}

function show(move: Move): void {
  const steer = (verb: string) => () => ask('POST', apiPath('moves', `${move.id}`, verb)).then(() => '');
  const isPaused = move.state === 'paused';
  const acts = goesOn(move) ? (
    <>
      <progress aria-label="Progress" value={move.read} max={move.total || 1} />
      <Act run={steer(isPaused ? 'resume' : 'pause')}>{isPaused ? 'Resume' : 'Pause'}</Act>
      <Act run={steer('stop')}>Stop</Act>
    </>
  ) : (
    move.can_undo && <Act run={() => undo(move.id)}>Undo</Act>
  );
  showLine({ id: move.id, text: toldMove(move), isFault: move.state === 'failed', acts, isBusy: goesOn(move) });
}
