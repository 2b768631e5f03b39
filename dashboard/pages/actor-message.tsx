// Sends a durable actor a message, or asks it.

import { useState } from 'preact/hooks';
import { ask } from '../app/api';
import { Fields } from '../parts/fields';
import { Sheet } from '../parts/sheet';
import { Answer } from '../parts/states';
import { shortened } from '../parts/words';
import { Reply, useKinds, useMessage } from './message-form';

interface Outcome {
  answered: boolean;
  body?: unknown;
}

export function ActorMessage({ to, asks }: { to: string; asks?: boolean }) {
  const kinds = useKinds();
  const [name, setName] = useState(to);
  const [reply, setReply] = useState<Outcome | null>(null);
  const ofKind = kinds.value?.find(kind => name.startsWith(`${kind.name}/`));
  const message = useMessage(ofKind, Object.keys(ofKind?.messages ?? {}));
  return (
    <Sheet
      title={asks ? 'Ask an actor' : 'Send an actor a message'}
      verb={`${asks ? 'Ask' : 'Send'} ${message.type}`}
      isReady={!!message.type && !name.endsWith('/')}
      run={async () => {
        setReply(null);
        const came = await ask<Outcome>('POST', `/api/actors/${asks ? 'ask' : 'send'}`, { name, ...message.read() });
        if (!asks) return `${message.type} was sent to ${shortened(name)}`;
        setReply(came);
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
        <Reply title={reply.answered ? 'Reply' : 'No reply within 5 s'}>
          {reply.answered ? (
            <Fields value={reply.body} />
          ) : (
            <p>The message was sent. Its handler may have failed, or may not reply.</p>
          )}
        </Reply>
      )}
    </Sheet>
  );
}
