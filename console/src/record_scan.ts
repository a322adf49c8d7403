// Reads a topic's records from the leaders of its partitions, a step at a time.
import type { FetchResult, PlainRecord } from 'wire';
import { ApiError, callAt, sleep } from './api';
import { sum } from './format';
import { ATTEMPTS, PartitionLeaders, PARTITIONS_PER_CALL, PAUSE_MS } from './partition_leaders';
import { RecordFilter } from './record_filter';
import { isTime, timePosition } from './time_position';

export interface ScanOptions {
  topic: string;
  /** Undefined for all of them. */
  partition?: number;
  from: 'newest' | 'oldest' | 'offset' | 'time' | 'appended' | 'tail' | 'key';
  /** The offset, or the time in milliseconds. */
  at: number;
  /** The exact key, if `from` is 'key'. */
  key: string;
  filter: string;
  keyOnly: boolean;
  /** How the page shows values. */
  format: string;
  uncommitted: boolean;
}

export interface FoundRecord extends PlainRecord {
  partition: number;
  /** The latest timestamp up to this record in its window. Unlike the timestamp, it never falls as the offset rises. */
  reachedMs: number;
}

export interface ScanStep {
  found: FoundRecord[];
  /** Whether the records so far make a whole result: the newest ones of every partition, for example. */
  mayPause: boolean;
}

/** The offsets of one partition that are still to be read. */
interface Span {
  partition: number;
  next: number;
  end: number;
  /** The offset of the last record that was read, whether or not it matches. */
  seen?: number;
  /** The timestamp of the record with the lowest offset, and the latest timestamp, of those that were read. */
  firstMs?: number;
  reachedMs?: number;
  /** A probe ends at the first records. */
  probe?: boolean;
}

export const PAGE_RECORDS = 100;
const MOST_RECORDS_PER_WINDOW = 20_000;

export class RecordScan {
  /** Offsets that have been read, of `total`. */
  scanned = 0;
  total = 0;
  /** Offsets that a tail left out to keep up. */
  skipped = 0;
  /** The partitions that could not be read, with the cause. */
  readonly failures: Map<number, ApiError>;
  /** By partition, the number of offsets that an open transaction hides. */
  hidden = new Map<number, number>();
  /** Reading backwards, a record that has not reached this time must wait: another partition may have newer ones. */
  horizonMs = -Infinity;

  private readonly leaders: PartitionLeaders;
  private readonly filter: RecordFilter;
  private readonly isolation;

  constructor(private readonly options: ScanOptions) {
    this.leaders = new PartitionLeaders(options.topic, options.partition);
    this.failures = this.leaders.failures;
    this.filter = new RecordFilter(options.filter, options.keyOnly, options.format);
    this.isolation = options.uncommitted ? 'ISOLATION_READ_UNCOMMITTED' as const : 'ISOLATION_READ_COMMITTED' as const;
  }

  async *steps(): AsyncGenerator<ScanStep> {
    const { from, at } = this.options;
    const starts = await this.leaders.offsets(await this.leaders.find(), isTime(from) ? timePosition(from, at) : { start: true });
    const spans = (await this.findEnds(starts.keys())).map(({ partition, end, highWatermark }) => {
      const next = Math.max(starts.get(partition) ?? 0, from === 'offset' ? at : 0);
      const hidden = highWatermark - Math.max(next, end);
      if (hidden > 0) this.hidden.set(partition, hidden);
      return { partition, next, end };
    });
    this.total = sum(spans, (span) => Math.max(0, span.end - span.next));
    if (from === 'newest') yield* this.readBackwards(spans);
    else if (from === 'tail') yield* this.readTail(spans);
    else yield* this.read(spans, true);
  }

  /** The high watermarks are asked first, so only an open transaction can leave an `end` below one. */
  private async findEnds(partitions: Iterable<number>) {
    const highWatermarks = await this.leaders.offsets(partitions, { end: true });
    const ends = this.options.uncommitted ? highWatermarks : await this.leaders.offsets(highWatermarks.keys(), { end: true }, this.isolation);
    return [...ends].map(([partition, end]) => ({ partition, end, highWatermark: highWatermarks.get(partition) ?? end }));
  }

  /** Reads ever older windows of the partitions that may hold the next page of records. */
  private async *readBackwards(spans: Span[]): AsyncGenerator<ScanStep> {
    const unread = () => spans.filter((span) => span.next < span.end && !this.failures.has(span.partition));
    const newestUnreadMs = (span: Span) => span.firstMs ?? Infinity;
    let waitingMs: number[] = [];
    this.horizonMs = Infinity;
    for (let wanted = PAGE_RECORDS; unread().length > 0; wanted = Math.min(this.options.filter ? wanted * 4 : wanted, MOST_RECORDS_PER_WINDOW)) {
      const due = unread().filter((span) => newestUnreadMs(span) >= (waitingMs[PAGE_RECORDS - 1] ?? -Infinity));
      const width = Math.ceil(wanted / due.length);
      const windows = due.map((span): Span => ({ partition: span.partition, next: Math.max(span.next, span.end - width), end: span.end }));
      due.forEach((span) => (span.end = Math.max(span.next, span.end - width)));
      for await (const step of this.read(windows, false)) {
        for (const { reachedMs } of step.found) waitingMs.push(reachedMs);
        yield step;
      }
      due.forEach((span, i) => (span.firstMs = windows[i]?.firstMs ?? span.firstMs));
      yield* this.skipGaps(due.filter((_, i) => windows[i]?.seen === undefined), width);
      this.horizonMs = Math.min(this.horizonMs, Math.max(...unread().map(newestUnreadMs)));
      waitingMs = waitingMs.filter((ms) => ms < this.horizonMs).sort((a, b) => b - a);
      if (unread().length > 0) yield { found: [], mayPause: true };
    }
    this.horizonMs = -Infinity;
  }

  /** Moves the end of each span back to within `width` of its last record, by bisection. A restore leaves billions of offsets unused. */
  private async *skipGaps(spans: Span[], width: number): AsyncGenerator<ScanStep> {
    let searches = spans.map((span) => ({ span, low: span.next }));
    for (;;) {
      searches = searches.filter(({ span, low }) => span.end - low > width && !this.failures.has(span.partition));
      if (searches.length === 0) return;
      const steps = searches.map((search) => {
        const middle = search.low + Math.floor((search.span.end - search.low) / 2);
        const probe: Span = { ...search.span, next: middle, probe: true };
        return { search, middle, probe };
      });
      yield* this.read(steps.map(({ probe }) => probe), false);
      for (const { search, middle, probe } of steps) {
        if (probe.seen !== undefined) {
          search.low = probe.seen;
        } else if (probe.next >= probe.end) {
          this.scanned += probe.end - middle;
          search.span.end = middle;
        }
      }
    }
  }

  /** Begins with a few of the newest records, and never ends. */
  private async *readTail(spans: Span[]): AsyncGenerator<ScanStep> {
    const width = Math.ceil(PAGE_RECORDS / Math.max(1, spans.length));
    const cursors = new Map(spans.map((span) => [span.partition, { ...span, next: Math.max(span.next, span.end - width) }]));
    for (;;) {
      const began = performance.now();
      yield* this.read([...cursors.values()], false);
      yield { found: [], mayPause: false };
      await sleep(Math.max(PAUSE_MS, this.options.filter ? 0 : performance.now() - began));
      await this.extendTail(cursors);
    }
  }

  private async extendTail(cursors: Map<number, Span>) {
    const ends = await this.findEnds(await this.leaders.find());
    // A partition that is new, or could not be read so far, is read from its start.
    const starts = await this.leaders.offsets(ends.map(({ partition }) => partition).filter((each) => !cursors.has(each)), { start: true });
    this.hidden = new Map();
    for (const { partition, end, highWatermark } of ends) {
      const cursor = cursors.get(partition);
      const read = cursor?.next ?? starts.get(partition);
      if (read === undefined) continue;
      // Transactions that end between two rounds are a producer's normal work.
      if (highWatermark > end && end === cursor?.end) this.hidden.set(partition, highWatermark - end);
      const next = this.options.filter ? read : Math.max(read, end - 10 * PAGE_RECORDS);
      this.skipped += next - read;
      cursors.set(partition, { partition, next, end });
    }
  }

  private async *read(spans: Span[], mayPause: boolean): AsyncGenerator<ScanStep> {
    let open = spans.filter((span) => span.next < span.end);
    for (let fruitless = 0; open.length > 0;) {
      const found: FoundRecord[] = [];
      const asked = open.slice(0, PARTITIONS_PER_CALL);
      const before = asked.map((span) => span.next);
      await this.leaders.askOnce(asked, (node, part) => this.fetch(node, part, found));
      fruitless = asked.some((span, i) => span.next !== before[i]) ? 0 : fruitless + 1;
      // Only the first partition of a call may exceed its bytes, so the last one goes first next time.
      const again = fruitless < ATTEMPTS ? [...asked.slice(-1), ...asked.slice(0, -1)] : this.giveUp(asked);
      open = [...open.slice(asked.length), ...again].filter((span) => span.next < span.end);
      yield { found, mayPause: mayPause && open.length > 0 };
      if (fruitless > 0 && open.length > 0) await sleep(PAUSE_MS).then(() => this.leaders.find());
    }
  }

  private giveUp(spans: Span[]): Span[] {
    for (const { partition } of spans) {
      if (!this.failures.has(partition)) this.failures.set(partition, new ApiError('its leader returns no records'));
    }
    return [];
  }

  private async fetch(node: number, spans: Span[], found: FoundRecord[]) {
    const maxBytes = this.options.filter || spans.length > PAGE_RECORDS ? 1 << 20 : 1 << 16;
    const share = Math.ceil(maxBytes / spans.length);
    const { results } = await callAt(node, 'LogService/Fetch', {
      partitions: spans.map(({ partition, next }) =>
        ({ topic: this.options.topic, partition, offset: String(next), maxBytes: share })),
      maxBytes, isolation: this.isolation, plainRecords: true,
    }, 15_000);
    await Promise.all(spans.map((span, i) => this.take(span, results[i], found)));
  }

  private async take(span: Span, result: FetchResult | undefined, found: FoundRecord[]) {
    if (!result) return;
    let next = Number(result.nextOffset);
    if (result.error) {
      const error = ApiError.fromStatus(result.error);
      // Retention may have deleted the records meanwhile.
      next = Number(error.details.log_start ?? 0);
      if (next <= span.next) {
        this.failures.set(span.partition, error);
        return;
      }
    }
    this.failures.delete(span.partition);
    const wanted = result.records.filter(({ offset }) => Number(offset) >= span.next && Number(offset) < span.end);
    for (const { offset } of wanted) span.seen = Number(offset);
    next = Math.min(Math.max(next, span.next), span.end);
    if (span.probe) {
      span.next = wanted.length > 0 ? span.end : next;
      return;
    }
    const records = wanted.map((record) => {
      span.firstMs ??= Number(record.timestampMs);
      span.reachedMs = Math.max(span.reachedMs ?? -Infinity, Number(record.timestampMs));
      return { ...record, partition: span.partition, reachedMs: span.reachedMs };
    });
    for (const record of await this.filter.select(records)) found.push(record);
    this.scanned += next - span.next;
    span.next = next;
  }
}
