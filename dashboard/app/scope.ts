// Whether the pages show the whole cluster, or one node.

import { signal } from '@preact/signals';

/** The name of the chosen node, or null for all. */
export const chosenNode = signal<string | null>(null);
