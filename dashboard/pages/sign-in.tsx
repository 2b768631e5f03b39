// Who are you?

import { useRef, useState } from 'preact/hooks';
import { ApiError, reasonOf } from '../app/api';
import { goToProvider, isLocal, signIn, signOutReason, singleSignOn } from '../app/session';
import { Logo } from '../parts/shapes';

export function SignIn() {
  const [error, setError] = useState('');
  const [isAsking, setAsking] = useState(false);
  const password = useRef<HTMLInputElement>(null);
  const sso = singleSignOn.value;

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    setAsking(true);
    setError('');
    try {
      await signIn(String(fields.get('username')), String(fields.get('password')));
    } catch (failure) {
      setError(
        failure instanceof ApiError && failure.status === 401
          ? 'Name or password is wrong. Use the same login as for AMQP.'
          : reasonOf(failure),
      );
      setAsking(false);
      password.current?.select();
    }
  }

  return (
    <main class="sign-in">
      <form onSubmit={submit}>
        <h1>
          <Logo /> Posthorn
        </h1>
        {signOutReason.value && <p>{signOutReason.value}</p>}
        {sso && (
          <>
            <button type="button" class="go" onClick={goToProvider}>
              Use single sign-on
            </button>
            {sso.error && (
              <p class="fault" role="alert">
                Single sign-on failed: {sso.error}
              </p>
            )}
            <p class="hint">Or sign in with a password:</p>
          </>
        )}
        <label class="field">
          <span>Name</span>
          <input name="username" autocomplete="username" autocapitalize="none" spellcheck={false} required autofocus />
        </label>
        <label class="field">
          <span>Password</span>
          <input ref={password} name="password" type="password" autocomplete="current-password" required />
        </label>
        <p class="fault" role="alert">
          {error}
        </p>
        <button type="submit" class={sso ? '' : 'go'} disabled={isAsking}>
          Sign in
        </button>
        <p class="hint">
          {isLocal.value
            ? 'A new node has the user guest, password guest.'
            : 'guest may sign in on the node’s own machine only.'}
        </p>
        {location.protocol !== 'https:' && !isLocal.value && (
          <p class="hint">This connection does not use TLS: your password is sent unencrypted.</p>
        )}
      </form>
    </main>
  );
}
