import type { HookInfo } from '../hooks.js';
import { fromJson } from '../json-text.js';
import { type Item, textAt } from '../wire/items.js';

/** Describes a call to the hooks. Returns `undefined` for one that sends no message, such as a search. */
export function hookInfoOf(call: Item): HookInfo | undefined {
  if (call.do !== 'request' && call.do !== 'send' && call.do !== 'publish') return undefined;
  const isStart = call.type === 'posthorn.start';
  return {
    type: 'call',
    actor: (call.to ?? call.exchange) as string,
    name: isStart ? 'start' : ((call.routingKey ?? call.type) as string),
    get message() {
      const body = fromJson(textAt(call, call.body));
      return isStart ? (body as { input: unknown }).input : body;
    },
    attempts: 0,
    isReplay: false,
    traceparent: call.traceparent as string | undefined,
  };
}
