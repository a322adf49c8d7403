// Reads a topic's records from the leaders of its partitions, a step at a time.
import type { FetchResult, PlainRecord, Position } from 'wire';
import { ApiError, callAt, sleep } from './api';
import { getTopic } from './cluster';
import { sum } from './format';
import { RecordFilter } from './record_filter';

export interface ScanOptions {
  topic: string;
  /** Undefined for all of them. */
  partition?: number;
  from: 'newest' | 'oldest' | 'offset' | 'time' | 'tail';
  /** The offset, or the time in milliseconds. */
  at: number;
  filter: string;
  keyOnly: boolean;
  /** How the page shows values. */
  format: string;
  uncommitted: boolean;
}

export interface FoundRecord extends PlainRecord {
  partition: number;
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
  /** A probe ends at the first records. */
  probe?: boolean;
}

export const PAGE_RECORDS = 100;
const PARTITIONS_PER_CALL = 1000;
const MOST_RECORDS_PER_WINDOW = 20_000;
const ATTEMPTS = 4;
const PAUSE_MS = 700;

export class RecordScan {
  /** Offsets that have been read, of `total`. */
  scanned = 0;
  total = 0;
  /** Offsets that a tail left out to keep up. */
  skipped = 0;
  /** The partitions that could not be read, with the cause. */
  readonly failures = new Map<number, ApiError>();

  private leaders: number[] = [];
  private readonly filter: RecordFilter;
  private readonly isolation;

  constructor(private readonly options: ScanOptions) {
    this.filter = new RecordFilter(options.filter, options.keyOnly, options.format);
    this.isolation = options.uncommitted ? 'ISOLATION_READ_UNCOMMITTED' as const : 'ISOLATION_READ_COMMITTED' as const;
  }

  async *steps(): AsyncGenerator<ScanStep> {
    const { from, at } = this.options;
    const partitions = await this.findLeaders();
    const start = from === 'time' ? { appendTimeMs: String(at) } : { start: true };
    const [starts, ends] = await Promise.all([this.offsets(partitions, start), this.offsets(partitions, { end: true })]);
    const spans = [...starts].flatMap(([partition, first]) => {
      const end = ends.get(partition);
      return end === undefined ? [] : [{ partition, next: from === 'offset' ? Math.max(first, at) : first, end }];
    });
    this.total = sum(spans, (span) => Math.max(0, span.end - span.next));
    if (from === 'newest') yield* this.readBackwards(spans);
    else if (from === 'tail') yield* this.readTail(spans);
    else yield* this.read(spans, true);
  }

  /** Reads ever older windows of each partition. */
  private async *readBackwards(spans: Span[]): AsyncGenerator<ScanStep> {
    for (let wanted = PAGE_RECORDS; ; wanted = Math.min(this.options.filter ? wanted * 4 : wanted, MOST_RECORDS_PER_WINDOW)) {
      const open = spans.filter((span) => span.next < span.end && !this.failures.has(span.partition));
      if (open.length === 0) return;
      const width = Math.ceil(wanted / open.length);
      const windows = open.map((span) => {
        const window: Span = { ...span, next: Math.max(span.next, span.end - width) };
        span.end = window.next;
        return window;
      });
      yield* this.read(windows, false);
      yield* this.skipGaps(open.filter((_, i) => windows[i]?.seen === undefined), width);
      if (spans.some((span) => span.next < span.end)) yield { found: [], mayPause: true };
    }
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
      for (const [partition, end] of await this.offsets(await this.findLeaders(), { end: true })) {
        const read = cursors.get(partition)?.next ?? end;
        const next = this.options.filter ? read : Math.max(read, end - 10 * PAGE_RECORDS);
        this.skipped += next - read;
        cursors.set(partition, { partition, next, end });
      }
    }
  }

  private async *read(spans: Span[], mayPause: boolean): AsyncGenerator<ScanStep> {
    let open = spans.filter((span) => span.next < span.end);
    for (let fruitless = 0; open.length > 0;) {
      const found: FoundRecord[] = [];
      const asked = open.slice(0, PARTITIONS_PER_CALL);
      const before = asked.map((span) => span.next);
      await this.atLeaders(asked, (node, part) => this.fetch(node, part, found));
      fruitless = asked.some((span, i) => span.next !== before[i]) ? 0 : fruitless + 1;
      // Only the first partition of a call may exceed its bytes, so the last one goes first next time.
      const again = fruitless < ATTEMPTS ? [...asked.slice(-1), ...asked.slice(0, -1)] : this.giveUp(asked);
      open = [...open.slice(asked.length), ...again].filter((span) => span.next < span.end);
      yield { found, mayPause: mayPause && open.length > 0 };
      if (fruitless > 0 && open.length > 0) await sleep(PAUSE_MS).then(() => this.findLeaders());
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
    for (const record of await this.filter.select(wanted)) found.push({ ...record, partition: span.partition });
    this.scanned += next - span.next;
    span.next = next;
  }

  /** Returns the partitions to read. */
  private async findLeaders(): Promise<number[]> {
    const { partitions } = await getTopic(this.options.topic);
    this.leaders = partitions.map(({ leaderNode }) => leaderNode);
    const chosen = this.options.partition;
    if (chosen === undefined) return partitions.map(({ partition }) => partition);
    if (partitions[chosen]) return [chosen];
    throw new ApiError(`The topic has no partition ${chosen}.`, '', { advice: `Choose one from 0 to ${partitions.length - 1}.` });
  }

  private async offsets(partitions: number[], position: Partial<Position>): Promise<Map<number, number>> {
    const offsets = new Map<number, number>();
    for (let attempt = 0; attempt < ATTEMPTS && offsets.size < partitions.length; attempt++) {
      if (attempt > 0) await sleep(PAUSE_MS).then(() => this.findLeaders());
      const items = partitions.filter((partition) => !offsets.has(partition))
        .map((partition) => ({ topic: this.options.topic, partition, position }));
      await this.atLeaders(items, async (node, part) => {
        const { results } = await callAt(node, 'LogService/ListOffsets', { items: part, isolation: this.isolation });
        for (const { partition, offset, error } of results) {
          if (error) this.failures.set(partition, ApiError.fromStatus(error));
          else offsets.set(partition, Number(offset));
          if (!error && (attempt > 0 || this.options.from === 'tail')) this.failures.delete(partition);
        }
      });
    }
    return offsets;
  }

  /** A broker that cannot answer now fails only its own partitions. */
  private async atLeaders<T extends { partition: number }>(items: T[], ask: (node: number, part: T[]) => Promise<void>) {
    const leaderOf = (item: T) => this.leaders[item.partition] ?? 0;
    await Promise.all([...new Set(items.map(leaderOf))].map(async (node) => {
      const led = items.filter((item) => leaderOf(item) === node);
      for (let first = 0; first < led.length; first += PARTITIONS_PER_CALL) {
        try {
          await ask(node, led.slice(first, first + PARTITIONS_PER_CALL));
        } catch (thrown) {
          const error = ApiError.from(thrown);
          if (error.details.retryable !== 'true') throw error;
          for (const item of led.slice(first)) this.failures.set(item.partition, error);
          return;
        }
      }
    }));
  }
}
