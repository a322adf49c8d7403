// The user's password or token, which goes with every request as it does for a gRPC client.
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
let onLoginLost = () => {};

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

export function watchLogin(listener: () => void) {
  onLoginLost = listener;
}

export function reportLoginLost() {
  forgetPassword();
  onLoginLost();
}
