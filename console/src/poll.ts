// Keeps what a view shows up to date.
import { useEffect, useRef, useState } from 'react';
import { ApiError } from './api';

export interface Polled<T> {
  /** The latest answer. It stays while later attempts fail, unless they say that its subject is gone or forbidden. */
  data?: T;
  error?: ApiError;
}

const refreshes = new EventTarget();
document.addEventListener('visibilitychange', () => document.hidden || refreshAll());

/** Makes every view load again now, for example after a change. */
export function refreshAll() {
  refreshes.dispatchEvent(new Event('refresh'));
}

/** Calls `listener` at each refreshAll, for a view that does not poll. */
export function useRefresh(listener: () => void) {
  useEffect(() => {
    refreshes.addEventListener('refresh', listener);
    return () => refreshes.removeEventListener('refresh', listener);
  });
}

const GONE = ['UNKNOWN_TOPIC', 'UNKNOWN_GROUP', 'UNKNOWN_QUEUE', 'UNKNOWN_EXCHANGE', 'UNKNOWN_VIRTUAL_HOST', 'UNKNOWN_TRANSACTION', 'PERMISSION_DENIED'];

/**
 * Calls `load` now and then repeatedly. A slow load is repeated less often, so that a large cluster
 * is not kept busy. Polling pauses in a hidden tab, and after a denial, which the broker audits.
 */
export function usePoll<T>(load: (cancelled: () => boolean) => Promise<T>, intervalMs = 3000): Polled<T> {
  const [state, setState] = useState<Polled<T>>({});
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    let timer: number | undefined;
    let round = 0;
    const run = async () => {
      clearTimeout(timer);
      const mine = ++round;
      const began = performance.now();
      let error: ApiError | undefined;
      let data: T | undefined;
      try {
        data = await latest.current(() => mine !== round);
      } catch (thrown) {
        error = ApiError.from(thrown);
      }
      if (mine !== round) return;
      setState((before) => (error ? { data: GONE.includes(error.reason) ? undefined : before.data, error } : { data }));
      if (error?.reason === 'PERMISSION_DENIED') return;
      const pause = error ? intervalMs : Math.max(intervalMs, 2 * (performance.now() - began));
      timer = setTimeout(() => document.hidden || run(), pause);
    };
    refreshes.addEventListener('refresh', run);
    void run();
    return () => {
      round++;
      clearTimeout(timer);
      refreshes.removeEventListener('refresh', run);
    };
  }, [intervalMs]);
  return state;
}

// A browser has six connections to one host. The cells of a table share two of them.
const lanes: Promise<unknown>[] = [Promise.resolve(), Promise.resolve()];

/** Like usePoll, for one row of a table. The rows load in turn, and only while they are shown. */
export function useRowPoll<T>(load: () => Promise<T>): Polled<T | undefined> {
  return usePoll((cancelled) => {
    const loaded = (lanes.shift() ?? Promise.resolve()).then(() => (cancelled() ? undefined : load()));
    lanes.push(loaded.catch(() => undefined));
    return loaded;
  }, 10_000);
}
