// Gathers the events of all brokers, and says which parts of the history are missing.
import type { ClusterEvent, ListEventsReply } from 'wire';
import { ApiError, callAt, read, Request } from './api';
import { time } from './format';

export type EventFilter = Request<'DiagnosticsService/ListEvents'> & { maxEvents: number };
export type TimelineEvent = ClusterEvent & { key: string };

export interface Timeline {
  nodes: number[];
  /** Newest first. */
  events: TimelineEvent[];
  warnings: string[];
  /** Why the timeline begins where it does. Empty if it covers the whole period. */
  beginning: string;
}

const TIMEOUT_MS = 3000;

function failureText(node: number, error: ApiError): string {
  if (error.reason === 'DEADLINE_EXCEEDED') return `Broker ${node} did not answer in time, so its events are missing.`;
  return `Broker ${node} did not answer, so its events are missing: ${error.message}`;
}

/** A key stays the same from one poll to the next, so that an opened row stays open. */
function withKeys(events: ClusterEvent[]): TimelineEvent[] {
  const seen = new Map<string, number>();
  return events.map((event) => {
    const base = `${event.node} ${event.timeMs} ${event.name}`;
    seen.set(base, (seen.get(base) ?? 0) + 1);
    return { ...event, key: `${base} ${seen.get(base)}` };
  });
}

function merge(replies: ListEventsReply[], filter: EventFilter): Omit<Timeline, 'nodes'> {
  const all = withKeys(replies.flatMap((reply) => reply.events)).sort((a, b) => Number(a.timeMs) - Number(b.timeMs));
  // Before the oldest event of a truncated reply, that broker's events would be missing unnoticed.
  const wholeFrom = Math.max(0, ...replies.map((reply) => (reply.truncated ? Number(reply.events[0]?.timeMs ?? 0) : 0)));
  const events = all.filter((event) => Number(event.timeMs) >= wholeFrom).slice(-filter.maxEvents);
  const truncated = wholeFrom > 0 || events.length < all.length;
  const begin = Number((truncated ? events[0]?.timeMs : filter.sinceMs) ?? 0);
  const warnings = replies.filter((reply) => Number(reply.droppedUntilMs) > begin).map((reply) =>
    `Broker ${reply.node} has dropped its most frequent events up to ${time(reply.droppedUntilMs)}. See its log.`);
  const sentences = truncated ? [`There are more events before ${time(begin)}.`] : [];
  const [last] = [...replies].sort((a, b) => Number(b.startedMs) - Number(a.startedMs));
  if (last && Number(last.startedMs) > begin) {
    sentences.push(`Events from before a broker's start are only in its log. Broker ${last.node} started last, at ${time(last.startedMs)}.`);
  }
  return { events: events.reverse(), warnings, beginning: sentences.join(' ') };
}

/** Fails only if no broker answers. */
export async function readTimeline(filter: EventFilter): Promise<Timeline> {
  const nodes = (await read('ClusterService/GetCluster', {})).brokers.map((broker) => broker.node);
  const answers = await Promise.all(nodes.map((node) => callAt(node, 'DiagnosticsService/ListEvents', filter, TIMEOUT_MS)
    .catch((thrown: unknown) => ({ node, error: ApiError.from(thrown) }))));
  const replies = answers.flatMap((answer) => ('error' in answer ? [] : [answer]));
  const failures = answers.flatMap((answer) => ('error' in answer ? [answer] : []));
  const failure = failures.find(({ error }) => error.reason === 'PERMISSION_DENIED') ?? failures[0];
  if (replies.length === 0 && failure) throw failure.error;
  const merged = merge(replies, filter);
  return { ...merged, nodes, warnings: [...failures.map(({ node, error }) => failureText(node, error)), ...merged.warnings] };
}
