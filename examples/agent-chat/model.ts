// A local stand-in for a language model, and for its tool. It calls no service, and understands only "refund order N".
import { setTimeout } from 'node:timers/promises';

export type ToolCall = { tool: 'refund'; order: string };

// Like a real model, it words each attempt differently.
const oneOf = (...texts: string[]) => texts[Math.floor(Math.random() * texts.length)];

/** Yields the answer word by word, and then perhaps a call of the tool. `outcome` is the result of an earlier call. */
export async function* model(prompt: string, outcome: string, signal: AbortSignal): AsyncGenerator<string | ToolCall> {
  const order = /refund\D*(\d+)/i.exec(prompt)?.[1];
  const sentences = outcome
    ? [oneOf('Thank you for waiting.', 'I am back.'), `This is what has happened to order ${order}: ${outcome}.`]
    : [
        oneOf('Hello!', 'Good day!', 'Glad to help!'),
        'I am not a language model, but a local stand-in for one.',
        order ? `I can refund order ${order} if a person approves.` : 'Ask me to refund order 42.',
      ];
  sentences.push(oneOf('Reload this page while I write,', 'Kill my worker now,'), 'and no word is lost or repeated.');
  for (const word of sentences.join(' ').split(' ')) yield await setTimeout(100, `${word} `, { signal });
  if (order && !outcome) yield { tool: 'refund', order };
}

/** A real payment service would use the key to recognize a repeated attempt. */
export async function refund(order: string, key: string): Promise<string> {
  console.log(`refunded order ${order} with the key ${key}`);
  return 'the money is on its way back';
}
