// The view is in the URL's fragment, as in #/topics/orders/records?from=oldest.
import { useMemo, useSyncExternalStore } from 'react';

export interface Route {
  path: string[];
  query: URLSearchParams;
}

type Parameters = Record<string, string | number>;

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function parse(hash: string): Route {
  const [path = '', ...query] = hash.replace(/^#/, '').split('?');
  return { path: path.split('/').filter(Boolean).map(decodeSegment), query: new URLSearchParams(query.join('?')) };
}

/** The sections that show one virtual host, which the parameter `vhost` names. */
export const MESSAGING = ['queues', 'exchanges', 'consumers', 'policies', 'vhosts'];

let lastHost = '';

/** The parameter `vhost` of this page or, outside MESSAGING, of the last page within it. */
function chosenHost(): string {
  const { path, query } = parse(location.hash);
  if (MESSAGING.includes(path[0] ?? '')) lastHost = query.get('vhost') ?? '';
  return lastHost;
}

/** Parameters with an empty value are left out. A link to MESSAGING stays in the chosen virtual host. */
export function href(path: readonly string[], parameters: Parameters = {}): string {
  const kept = MESSAGING.includes(path[0] ?? '') ? { vhost: chosenHost() } : {};
  const pairs = Object.entries({ ...kept, ...parameters }).map(([name, value]) => [name, String(value)]);
  const query = new URLSearchParams(pairs.filter(([, value]) => value !== '')).toString();
  return `#/${path.map(encodeURIComponent).join('/')}${query && `?${query}`}`;
}

export function navigate(path: readonly string[], parameters: Parameters = {}) {
  location.hash = href(path, parameters);
}

/** Changes the current URL without a new entry in the history, and without a new rendering. */
export function rememberParameters(parameters: Parameters) {
  const { path, query } = parse(location.hash);
  history.replaceState(null, '', href(path, { ...Object.fromEntries(query), ...parameters }));
}

export const currentParameter = (name: string) => parse(location.hash).query.get(name) ?? '';

let navigated = location.hash;
window.addEventListener('hashchange', () => (navigated = location.hash));

function subscribe(changed: () => void) {
  window.addEventListener('hashchange', changed);
  return () => window.removeEventListener('hashchange', changed);
}

export function useRoute(): Route {
  const hash = useSyncExternalStore(subscribe, () => navigated);
  return useMemo(() => parse(hash), [hash]);
}
