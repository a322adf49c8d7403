// Reads the records of one key from an indexed topic, the newest first.
import { ApiError, read } from './api';
import { textToBase64 } from './bytes';
import { RecordFilter } from './record_filter';
import { PAGE_RECORDS, ScanOptions, ScanStep } from './record_scan';

/** It has the members of a RecordScan. A read by key fails as a whole, and no transaction hides other keys. */
export class KeyHistory {
  scanned = 0;
  total = 0;
  readonly skipped = 0;
  readonly failures = new Map<number, ApiError>();
  readonly hidden = new Map<number, number>();
  readonly horizonMs = -Infinity;

  constructor(private readonly options: ScanOptions) {}

  async *steps(): AsyncGenerator<ScanStep> {
    const { topic, partition, key, filter, keyOnly, format } = this.options;
    const wanted = new RecordFilter(filter, keyOnly, format);
    let pageToken = '';
    do {
      const page = await read('LogService/ReadKeyHistory', { topic, partition, key: textToBase64(key), pageSize: PAGE_RECORDS, pageToken });
      pageToken = page.nextPageToken;
      const records = page.records.flatMap((stored) => (stored.record ? [{ ...stored.record, partition: stored.partition, reachedMs: 0 }] : []));
      this.total = this.scanned += records.length;
      yield { found: await wanted.select(records), mayPause: pageToken !== '' };
    } while (pageToken !== '');
  }
}
