// The user's password or token, which goes with every request as it does for a gRPC client.
import type { ApiError } from './api';
import { textToBase64 } from './bytes';

const STORAGE_KEY = 'varve.authorization';

/** A browser may forbid storage. The console then forgets what it would have kept. */
export function withStorage<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}

let header = withStorage(() => sessionStorage.getItem(STORAGE_KEY)) ?? undefined;
type LoginListener = (cause: ApiError, hadPassword: boolean) => void;
let onLoginLost: LoginListener = () => {};
let replacingPassword = false;

export const authorization = () => header;

export function setPassword(user: string, password: string) {
  header = `Basic ${textToBase64(`${user}:${password}`)}`;
}

export function setToken(token: string) {
  // The browser would refuse a header with other characters, and the broker says what is wrong with a token.
  header = `Bearer ${token.trim().replace(/^bearer\s+/i, '').replace(/[^!-~]/g, '?')}`;
}

/** Lets the login survive a reload, until the tab is closed. */
export function keepPassword() {
  withStorage(() => sessionStorage.setItem(STORAGE_KEY, header ?? ''));
}

export function forgetPassword() {
  header = undefined;
  withStorage(() => sessionStorage.removeItem(STORAGE_KEY));
}

/** Stays logged in while `change` makes `password` the user's only one. */
export async function replacePassword(user: string, password: string, change: () => Promise<unknown>) {
  replacingPassword = true;
  try {
    await change();
    setPassword(user, password);
    if (withStorage(() => sessionStorage.getItem(STORAGE_KEY))) keepPassword();
  } finally {
    replacingPassword = false;
  }
}

export function watchLogin(listener: LoginListener) {
  onLoginLost = listener;
}

export function reportLoginLost(cause: ApiError) {
  if (replacingPassword) return;
  const hadPassword = header !== undefined;
  forgetPassword();
  onLoginLost(cause, hadPassword);
}
