// Whether the pages show the whole cluster, or one node. The choice lasts as long as the browser's tab.

import { computed, signal } from '@preact/signals';

const key = 'posthorn.node';
const storage = globalThis.window?.sessionStorage;

/** The name of the chosen node, or null for all. */
export const chosenNode = signal<string | null>(storage?.getItem(key) ?? null);
chosenNode.subscribe(name => (name === null ? storage?.removeItem(key) : storage?.setItem(key, name)));

/** The same, as the parameter `node` of the API and of `/live` has it. */
export const nodeChoice = computed(() => chosenNode.value ?? '*');
export const nodeQuery = computed(() => `node=${encodeURIComponent(nodeChoice.value)}`);
