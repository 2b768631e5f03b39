// Drains all workers of the process on SIGTERM or SIGINT.

const signals = ['SIGTERM', 'SIGINT'] as const;
const drains = new Set<() => Promise<void>>();

/** Returns a function that ends the registration. */
export function drainOnSignal(drain: () => Promise<void>): () => void {
  if (drains.size === 0) for (const signal of signals) process.prependListener(signal, onSignal);
  drains.add(drain);
  return () => {
    drains.delete(drain);
    if (drains.size === 0) stopListening();
  };
}

function stopListening(): void {
  for (const signal of signals) process.off(signal, onSignal);
}

async function onSignal(signal: NodeJS.Signals): Promise<void> {
  // A second signal ends the process at once. A program with a listener of its own decides when to exit.
  stopListening();
  const shouldExit = process.listenerCount(signal) === 0;
  await Promise.allSettled([...drains].map(drain => drain()));
  if (shouldExit) process.exit();
}
