// The actor that hears of the locks of all runs, and the checks of its notes.

import { actor, type RunDescription } from 'posthorn';
import type { Ledger, Request } from './ledger.js';
import type { Dice } from './program.js';

/** The run with this body has taken or released a lock. It numbers its notes from 1. */
export type Note = { id: number; round: number; number: number; isRelease: boolean };

export function diaryKind(dice: Dice) {
  return actor('diary', {
    state: { notes: [] as Note[] },
    on: {
      write(turn, note: Note) {
        if (turn.attempts === 0 && dice.oneIn(3)) throw new Error('the turn fails');
        turn.state.notes.push(note);
      },
    },
  });
}

export function notesOf(run: RunDescription): Note[] {
  return run.steps.filter(step => step.kind === 'send').map(step => step.input!.body as Note);
}

/** After a retry or a reset, a run repeats numbers. It never skips one. */
export function checkDiary(ledger: Ledger, handled: readonly Note[], sent: readonly Note[]): void {
  const highest = new Map<string, number>();
  const senderOf = ({ id, round }: Note) => `${id} ${round}`;
  for (const note of handled) {
    const before = highest.get(senderOf(note)) ?? 0;
    if (note.number > before + 1) ledger.report('a message has overtaken another', note);
    highest.set(senderOf(note), Math.max(before, note.number));
  }
  for (const note of sent) {
    if (!handled.some(one => senderOf(one) === senderOf(note) && one.number === note.number))
      ledger.report('a message of a run is lost', note);
  }
}

export function checkLocks(ledger: Ledger, body: Request, sent: readonly Note[]): void {
  if (2 * sent.filter(note => note.isRelease).length !== sent.length)
    ledger.report('a run has ended with a lock', body);
}
