// The compiler runs these tests of users, tokens, watches and outputs.

import { activity, actor, allow, type Client, type OutputEvent, output, type User, workflow } from 'posthorn';
import * as browser from 'posthorn/browser';
import { z } from 'zod';
import { answer, approve, chat, next, rename, said, text } from './chat.js';

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function typeOf<A>(value: A): { is<B>(...mismatch: Same<A, B> extends true ? [] : [never]): void };
declare const client: Client;
declare const page: browser.Client;

const line = output('line', { schema: z.object({ level: z.number().default(1), at: z.date().optional() }) });

const log = actor('log', {
  outputs: [line],
  on: {
    add(turn) {
      typeOf(turn.user).is<User | undefined>();
      turn.write(line, {});
      // @ts-expect-error: the value has another type.
      turn.write(said, 1);
      // @ts-expect-error: a signal is not an output.
      turn.write(approve, { ok: true });
    },
  },
  queries: {
    above(_state, m: { level: number }, view) {
      // @ts-expect-error: a query cannot write.
      view.write(line, {});
      return new Date(m.level);
    },
  },
});

workflow('job', { outputs: [text] }, async w => {
  typeOf(w.signal(approve).user).is<User | undefined>();
  typeOf((await w.update(rename)).user).is<User | undefined>();
  w.onSignal(approve, (_, user) => typeOf(user).is<User | undefined>());
  // @ts-expect-error: the value has another type.
  w.write(text, 1);
  // @ts-expect-error: the value has another type.
  w.step('model', ({ write }) => write(text, 1));
  // @ts-expect-error: an output is not a signal.
  w.signal(text);
});
activity('tool', ({ write }) => write(text, 'a'));

// @ts-expect-error: there is no such handler.
allow(chat, 'a', ['sey']);
// @ts-expect-error: there is no such list.
allow(chat, { list: 'other', value: '' });
// @ts-expect-error: a rule names its handlers.
allow(chat, 'a');

typeOf(await next(client.watch(log, 'a').above({ level: 1 }))).is<Date>();
typeOf(await next(client.read(log, 'a', line))).is<OutputEvent<{ level: number; at?: Date | undefined }>>();
// @ts-expect-error: the query needs its input.
client.watch(log, 'a').above();
// @ts-expect-error: a message cannot be watched.
client.watch(log, 'a').add();

const remoteChat = browser.remote<typeof chat>('chat');
typeOf(await page.call(remoteChat, 'a').say('hi')).is<number>();
typeOf(await next(page.watch(remoteChat, 'a').lines())).is<string[]>();
typeOf(await next(page.read(answer, 'a', browser.remote<typeof text>('text')))).is<OutputEvent<string>>();
typeOf((await (await page.start(answer, 'a', [])).result()).starter).is<string | null>();
typeOf(await page.run(answer, 'a').update(rename, 'x')).is<string>();
typeOf((await page.list(chat, { list: 'inRoom', value: '' })).rows[0]!.sort).is<number>();
// @ts-expect-error: the message has another type.
page.send(remoteChat, 'a').say(1);
// @ts-expect-error: the signal has another type.
page.run(answer, 'a').signal(approve, { ok: 1 });
// @ts-expect-error: a token cannot delay a message.
page.send(remoteChat, 'a').say('hi', { delay: 1 });
