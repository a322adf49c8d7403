import { FormEvent, useState } from 'react';
import type { WhoAmIReply } from 'wire';
import { ApiError, change, read } from '../api';
import { sentence, visible } from '../format';
import { forgetPassword, keepPassword, replacePassword, setPassword, setToken } from '../session';
import { Action, Checkbox, Fields, fieldsOf, Input } from '../ui/dialog';
import { Failure, Notice } from '../ui/layout';

/** The broker would refuse the password, but only after it had crossed the network. */
export function InsecureNotice() {
  return (
    <Notice tone="warning">
      <strong>This connection is not encrypted, so the console sends no password over it.</strong>
      <span>Turn on TLS for the broker and use https://, or open the console on localhost through an SSH tunnel.</span>
    </Notice>
  );
}

export function ChangePassword({ user }: { user: string }) {
  const run = async (fields: Fields) => {
    const password = fields('password');
    if (password !== fields('again')) throw new Error('The two passwords differ.');
    await replacePassword(user, password, () => change('SecurityService/AlterUser', { user, setPassword: password }));
    return 'Changed your password.';
  };
  return (
    <Action label="Change password" title={`Change the password of ${user}`} submit="Change password" run={run}>
      <p>The former passwords stop working, and clients that use them are disconnected.</p>
      <Input label="New password" name="password" type="password" autoComplete="new-password" maxLength={1024} required />
      <Input label="Repeat it" name="again" type="password" autoComplete="new-password" required />
    </Action>
  );
}

/** `lost` is the error with which the broker ended the former login. */
export function LoginPage({ lost, onLogin, onCancel }: { lost?: ApiError; onLogin: (me: WhoAmIReply) => void; onCancel?: () => void }) {
  const [error, setError] = useState<ApiError>();
  const [withToken, setWithToken] = useState(false);
  const submit = async (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const fields = fieldsOf(event.currentTarget);
    if (withToken) setToken(fields('token'));
    else setPassword(fields('user'), fields('password'));
    try {
      const me = await read('SecurityService/WhoAmI', {});
      if (fields('keep')) keepPassword();
      onLogin(me);
    } catch (thrown) {
      forgetPassword();
      setError(ApiError.from(thrown));
    }
  };
  return (
    <main className="centered">
      <form className="card login" onSubmit={submit}>
        <h1 className="brand"><img src="console/icon.svg" alt="" />Log in to varve</h1>
        {lost && !error && <Notice tone="warning"><strong>The broker no longer accepts your login.</strong><span>{visible(sentence(lost.message))}</span></Notice>}
        {!window.isSecureContext ? <InsecureNotice /> : (
          <>
            {withToken ? <Input label="Access token" name="token" type="password" autoComplete="off" required autoFocus /> : (
              <>
                <Input label="User" name="user" autoComplete="username" required autoFocus />
                <Input label="Password" name="password" type="password" autoComplete="current-password" required />
              </>
            )}
            <Checkbox label="Stay logged in until this tab is closed" name="keep" />
            {error && <Failure error={error} />}
            <button className="primary">Log in</button>
            <button type="button" onClick={() => setWithToken(!withToken)}>{withToken ? 'Use a password' : 'Use a token'}</button>
          </>
        )}
        {onCancel && <button type="button" onClick={onCancel}>Continue without a login</button>}
      </form>
    </main>
  );
}
