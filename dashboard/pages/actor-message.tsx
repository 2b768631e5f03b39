// Sends a durable actor a message, or asks it.

import { useState } from 'preact/hooks';
import { isRepeat, postOnce } from '../app/keyed-post';
import { Failure } from '../parts/failure';
import { Fields } from '../parts/fields';
import { closeSheet, Sheet } from '../parts/sheet';
import { Answer } from '../parts/states';
import { shortened } from '../parts/words';
import { Reply, useKinds, useMessage } from './message-form';
import { runLink } from './workflow-parts';

interface Outcome {
  answered: boolean;
  type?: string;
  body?: unknown;
}

function ReplyBody({ of: { answered, type, body } }: { of: Outcome }) {
  if (!answered) return <p>The request goes on. Ask the same again to keep waiting: it takes effect only once.</p>;
  if (type === 'posthorn.done') return <p>The actor has handled the message without a reply.</p>;
  return type === 'posthorn.error' ? (
    <div class="fault">
      <Failure text={`${body}`} />
    </div>
  ) : (
    <Fields value={body} />
  );
}

export function ActorMessage({ to, asks }: { to: string; asks?: boolean }) {
  const kinds = useKinds();
  const [name, setName] = useState(to);
  const [reply, setReply] = useState<(Outcome & { run: string; repeats: boolean }) | null>(null);
  const ofKind = kinds.value?.find(kind => name.startsWith(`${kind.name}/`));
  const message = useMessage(ofKind, Object.keys(ofKind?.messages ?? {}));
  return (
    <Sheet
      title={asks ? 'Ask an actor' : 'Send an actor a message'}
      verb={`${asks ? 'Ask' : 'Send'} ${message.type}`}
      isReady={!!message.type && !name.endsWith('/')}
      run={async () => {
        setReply(null);
        const path = `/api/actors/${asks ? 'ask' : 'send'}`;
        const body = { name, ...message.read() };
        const repeats = isRepeat(path, body);
        const came = await postOnce<Outcome>(path, body, one => !!asks && !one.answered);
        if (!asks) return `${message.type} was sent to ${shortened(name)}${repeats ? ', once in all' : ''}`;
        setReply({ ...came, repeats, run: ofKind?.input ? name : '' });
        return null;
      }}
    >
      <div class="pair">
        <label class="field">
          <span>Actor</span>
          <input
            value={name}
            autocomplete="off"
            spellcheck={false}
            onInput={event => setName(event.currentTarget.value)}
          />
        </label>
        {message.choice}
      </div>
      <Answer of={kinds}>
        {all =>
          message.inputs || (
            <p class="hint">The name of an actor begins with its kind: {all.map(kind => `${kind.name}/`).join(', ')}</p>
          )
        }
      </Answer>
      {reply && (
        <Reply title={reply.answered ? (reply.type === 'posthorn.error' ? 'Error' : 'Reply') : 'No reply yet'}>
          <ReplyBody of={reply} />
          {reply.repeats && <p class="hint">This repeated an earlier request that had no reply. Both count as one.</p>}
          {reply.run && (
            <a href={runLink(reply.run)} onClick={closeSheet}>
              See the run
            </a>
          )}
        </Reply>
      )}
    </Sheet>
  );
}
