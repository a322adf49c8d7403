// The light and the dark theme. The system's applies until the user chooses one.
import { useSyncExternalStore } from 'react';
import { withStorage } from './session';

export type Theme = 'light' | 'dark';

const STORAGE_KEY = 'varve.theme';
const systemDark = matchMedia('(prefers-color-scheme: dark)');
const listeners = new Set<() => void>();
let chosen = withStorage(() => localStorage.getItem(STORAGE_KEY));

// Only apply() reads `matches`: Chromium sends no event for a change that a script has seen already.
let current: Theme = 'light';

function apply() {
  current = chosen === 'dark' || (chosen !== 'light' && systemDark.matches) ? 'dark' : 'light';
  document.documentElement.dataset.theme = current;
  listeners.forEach((listener) => listener());
}

export function chooseTheme(theme: Theme) {
  chosen = theme;
  withStorage(() => localStorage.setItem(STORAGE_KEY, theme));
  apply();
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export const useTheme = () => useSyncExternalStore(subscribe, () => current);

systemDark.addEventListener('change', apply);
apply();
