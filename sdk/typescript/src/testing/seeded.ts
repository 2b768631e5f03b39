import { createHash } from 'node:crypto';
import type { Environment } from '../environment.js';

/** Returns random values that follow from the seed. */
export function seeded(seed: number): Pick<Environment, 'random' | 'uuid'> {
  let count = 0;
  const next = () => createHash('sha256').update(`${seed}/${count++}`).digest();
  return {
    random: () => next().readUIntBE(0, 6) / 2 ** 48,
    uuid: () =>
      next()
        .toString('hex', 0, 15)
        .replace(/(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-'),
  };
}
