// Drives a RecordScan for a page: it collects the records, pauses, and bounds the memory.
import { ApiError } from './api';
import { sum } from './format';
import { KeyHistory } from './key_history';
import { FoundRecord, PAGE_RECORDS, RecordScan, ScanOptions, ScanStep } from './record_scan';

export interface Listing {
  records: FoundRecord[];
  state: 'running' | 'paused' | 'done' | 'full' | 'failed';
  scanned: number;
  total: number;
  skipped: number;
  failures: Map<number, ApiError>;
  /** By partition, the number of offsets that an open transaction hides. */
  hidden: Map<number, number>;
  error?: ApiError;
}

const MOST_RECORDS = 20_000;
const MOST_TAIL_RECORDS = 1000;
// In characters of base64.
const MOST_LENGTH = 64 << 20;

const lengthOf = (record: FoundRecord) =>
  sum([record, ...record.headers], (part) => (part.key?.length ?? 0) + (part.value?.length ?? 0));

export class RecordSearch {
  private readonly scan: RecordScan | KeyHistory;
  private readonly steps: AsyncGenerator<ScanStep>;
  private records: FoundRecord[] = [];
  private state: Listing['state'] = 'paused';
  private error?: ApiError;
  private pulling = false;

  constructor(private readonly options: ScanOptions, private readonly show: (listing: Listing) => void) {
    this.scan = options.from === 'key' ? new KeyHistory(options) : new RecordScan(options);
    this.steps = this.scan.steps();
  }

  /** Reads until another page of records has been found. */
  resume() {
    this.enter('running');
    if (!this.pulling) void this.pull(this.shown().length + PAGE_RECORDS);
  }

  pause() {
    if (this.state === 'running') this.enter('paused');
  }

  private async pull(wanted: number) {
    this.pulling = true;
    try {
      while (this.state === 'running') {
        const step = await this.steps.next();
        if (step.done) this.enter('done');
        else if (!this.add(step.value.found)) this.enter('full');
        else this.enter(step.value.mayPause && this.shown().length >= wanted ? 'paused' : this.state);
      }
    } catch (thrown) {
      this.error = ApiError.from(thrown);
      this.enter('failed');
    }
    this.pulling = false;
  }

  /** False if the page can hold no more. A tail drops its oldest records instead. */
  private add(found: FoundRecord[]): boolean {
    if (found.length === 0) return true;
    const { from, partition } = this.options;
    const direction = from === 'newest' || from === 'tail' ? -1 : 1;
    // Producers choose the timestamps, so within one partition only the offsets tell the order.
    const byTime = (a: FoundRecord, b: FoundRecord) => (partition === undefined ? Number(a.timestampMs) - Number(b.timestampMs) : 0);
    const order = (a: FoundRecord, b: FoundRecord) => direction * (byTime(a, b) || Number(a.offset) - Number(b.offset));
    const all = from === 'tail' ? [...found.sort(order), ...this.records] : [...this.records, ...found];
    if (from !== 'tail' && from !== 'key') all.sort(order);
    const most = from === 'tail' ? MOST_TAIL_RECORDS : MOST_RECORDS;
    let length = 0;
    this.records = all.filter((record, i) => i < most && (length += lengthOf(record)) <= MOST_LENGTH);
    return from === 'tail' || this.records.length === all.length;
  }

  /** The records between which none is missing, or all once the search cannot go on. */
  private shown(): FoundRecord[] {
    const ended = this.state === 'full' || this.state === 'failed';
    return ended ? this.records : this.records.filter(({ reachedMs }) => reachedMs >= this.scan.horizonMs);
  }

  private enter(state: Listing['state']) {
    this.state = state;
    const { scanned, total, skipped, failures, hidden } = this.scan;
    this.show({ records: this.shown(), state, scanned, total, skipped, failures: new Map(failures), hidden, error: this.error });
  }
}
