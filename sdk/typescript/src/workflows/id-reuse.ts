const policies = ['refuse', 'join', 'new'] as const;

/**
 * Decides a start whose id already has a run.
 *
 * - `refuse`: an equal input joins that run, and another input is rejected.
 * - `join`: any input joins that run. The node logs a warning if the input differs.
 * - `new`: a run that has ended is replaced. An open run behaves as with `refuse`.
 */
export type IdReuse = (typeof policies)[number];

export function checkReuse(reuse: IdReuse | undefined): IdReuse | undefined {
  if (reuse === undefined || policies.includes(reuse)) return reuse;
  throw new TypeError(`'reuse' must be 'refuse', 'join' or 'new', but is '${reuse}'`);
}
