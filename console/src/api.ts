// Requests to the broker that served the page. docs/internals/console.md describes its paths.
import type { DescribeBrokerReply, GetClusterReply, Methods, Status } from 'wire';
import { authorization, reportLoginLost } from './session';

export interface Finding {
  code: string;
  severity: 'critical' | 'warning' | 'note';
  ageMs: number;
  cause: string;
  advice: string;
  node: number;
  topic: string;
  partition: number;
  /** The code of the finding that this one follows from. */
  causedBy?: string;
}

export interface Health {
  cluster: GetClusterReply;
  /** By node; a broker that did not answer is absent. */
  brokers: Record<string, DescribeBrokerReply>;
  findings: Finding[];
  findingCount: number;
  notes: Finding[];
  note?: string;
}

/** One broker's counters since its start. */
export interface Sample {
  clockMs: number;
  recordsIn: number;
  recordsOut: number;
  bytesIn: number;
  bytesOut: number;
  /** The upper bound of the first of produceCounts. Each further one doubles it. */
  firstBucketMs: number;
  produceCounts: number[];
  diskFree: number;
  diskTotal: number;
}

/** A value in no known format has none of these members. */
export interface Decoded {
  format?: 'json' | 'msgpack';
  text?: string;
  error?: string;
}

export class ApiError extends Error {
  constructor(message: string, readonly reason = '', readonly details: Record<string, string> = {}) {
    super(message);
  }

  static fromStatus(status: Status): ApiError {
    const info = status.details[0];
    // The broker's advice names a method of the API.
    if (info?.reason === 'GROUP_NOT_EMPTY') {
      return new ApiError('The group has members.', info.reason, { ...info.metadata, advice: "Stop its consumers first. The group's page lists them." });
    }
    return new ApiError(status.message, info?.reason, info?.metadata);
  }

  static from(thrown: unknown): ApiError {
    if (thrown instanceof ApiError) return thrown;
    return new ApiError(thrown instanceof Error ? thrown.message : String(thrown));
  }

  /** Whether sending the request again may help, and cannot apply it twice. */
  get safeToRetry(): boolean {
    return this.details.retryable === 'true' && this.details.outcome === 'NOT_APPLIED';
  }
}

export const CONNECTION_LOST = 'CONNECTION_LOST';
const READ_TIMEOUT_MS = 5_000;
const CHANGE_TIMEOUT_MS = 60_000;
// The broker answers at the timeout of a call. This much later, the broker itself is given up.
const TRANSFER_MS = 10_000;
const ATTEMPTS = 6;
const RETRY_MS = 400;

export const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

async function post<T>(path: string, body: object, timeoutMs = READ_TIMEOUT_MS): Promise<T> {
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), timeoutMs + TRANSFER_MS);
  const credentials = authorization();
  let response: Response;
  let text: string;
  try {
    response = await fetch(`console/api/${path}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', ...(credentials ? { Authorization: credentials } : {}) },
      body: JSON.stringify(body),
      signal: abort.signal,
    });
    text = await response.text();
  } catch {
    throw new ApiError(`The broker at ${location.host} does not answer.`, CONNECTION_LOST, {
      outcome: 'UNKNOWN',
      advice: 'Check that it runs, or open the HTTP address of another broker. Each one shows the whole cluster.',
    });
  } finally {
    clearTimeout(timer);
  }
  if (!response.headers.get('Content-Type')?.startsWith('application/json')) {
    throw new ApiError(`HTTP ${response.status}: ${text.slice(0, 200)}`, '', { outcome: 'UNKNOWN' });
  }
  if (response.ok) return JSON.parse(text) as T;
  const error = ApiError.fromStatus(JSON.parse(text) as Status);
  // Another broker may refuse a login that is valid here, for example while its settings differ.
  if (response.status === 401 && !path.includes('&node=') && credentials === authorization()) reportLoginLost(error);
  throw error;
}

type Optional<T> = T extends (infer Item)[] ? Optional<Item>[]
  : T extends object ? { [Key in keyof T]?: Optional<T[Key]> } : T;
export type Request<M extends keyof Methods> = Optional<Methods[M][0]>;
export type Reply<M extends keyof Methods> = Methods[M][1];

/** Calls one broker once. Node 0 is the one that served the page. */
export function callAt<M extends keyof Methods>(
  node: number, method: M, request: Request<M>, timeoutMs = READ_TIMEOUT_MS,
): Promise<Reply<M>> {
  const target = node === 0 ? '' : `&node=${node}`;
  return post(`call?method=varve.v1.${method}${target}&timeout_ms=${timeoutMs}`, request as object, timeoutMs);
}

/** Runs `attempt` at the broker that the errors name as the leader, and waits out a short election. */
export async function atLeader<T>(attempt: (node: number) => Promise<T>): Promise<T> {
  let node = 0;
  for (let left = ATTEMPTS - 1; ; left--) {
    try {
      return await attempt(node);
    } catch (thrown) {
      const error = ApiError.from(thrown);
      if (left === 0 || !error.safeToRetry) throw error;
      node = Number(error.details.leader_node ?? 0);
      if (node === 0) await sleep(RETRY_MS);
    }
  }
}

export function read<M extends keyof Methods>(method: M, request: Request<M>): Promise<Reply<M>> {
  return atLeader((node) => callAt(node, method, request));
}

export function change<M extends keyof Methods>(method: M, request: Request<M>): Promise<Reply<M>> {
  return atLeader((node) => callAt(node, method, request, CHANGE_TIMEOUT_MS));
}

export async function allPages<Page extends { nextPageToken: string }>(
  ask: (pageToken: string) => Promise<Page>,
): Promise<Page[]> {
  const pages: Page[] = [];
  let token = '';
  do {
    const page = await ask(token);
    pages.push(page);
    token = page.nextPageToken;
  } while (token !== '');
  return pages;
}

export const fetchHealth = () => post<Health>('health', {});
/** By node; a broker that did not answer is absent. */
export const fetchSamples = () => post<Record<string, Sample>>('samples', {});
/** `values` are in base64. */
export const decodeValues = (format: string, values: string[]) =>
  post<Decoded[]>(`decode?format=${format}`, { records: values.map((value) => ({ value })) });
