// The state of a shovel or a federation link, as a shape and a word.

import type { Link } from '../live/links';
import { Shape } from './shapes';

const shapes = { starting: 'starting', running: 'calm', blocked: 'trying', down: 'bad' } as const;

export function LinkState({ of: { state } }: { of: Link }) {
  return (
    <>
      <Shape kind={shapes[state]} word="" /> {state}
    </>
  );
}
