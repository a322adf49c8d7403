// Browses, filters and follows the records of a topic.
import { FormEvent, useEffect, useState } from 'react';
import { byteLength } from '../bytes';
import { count, partitionsText, plural, preciseTime, sentence, size, sum } from '../format';
import type { FoundRecord, ScanOptions } from '../record_scan';
import { Listing, RecordSearch } from '../record_search';
import { href, navigate } from '../route';
import { isTime } from '../time_position';
import { Checkbox, Dialog, fieldsOf, Input, Select } from '../ui/dialog';
import { Card, Empty, Facts, Failure, Notice } from '../ui/layout';
import { Column, Table } from '../ui/table';
import { Bytes, VALUE_FORMATS, ValuePreview, ValueView } from '../ui/value';
import { RECORDS_CHANGED_EVENT } from './produce';

const STARTS: [ScanOptions['from'], string][] = [
  ['newest', 'Newest'], ['oldest', 'Oldest'], ['offset', 'From an offset'], ['time', 'From a time'], ['appended', 'From an append time'],
  ['tail', 'Follow the tail'], ['key', 'By key'],
];

function optionsOf(topic: string, query: URLSearchParams, format: string): ScanOptions {
  const partition = query.get('partition');
  return {
    topic,
    partition: partition ? Number(partition) : undefined,
    from: STARTS.find(([name]) => name === query.get('from'))?.[0] ?? 'newest',
    at: Math.max(0, Math.floor(Number(query.get('at')))) || 0,
    key: query.get('key') ?? '',
    filter: query.get('filter') ?? '',
    keyOnly: query.get('in') === 'key',
    format,
    uncommitted: query.has('uncommitted'),
  };
}

/** The value of a datetime-local field. */
export const localTime = (ms: number) => preciseTime(ms).slice(0, 19).replace(' ', 'T');

function SearchForm({ options, format, indexed, again }: { options: ScanOptions; format: string; indexed: boolean; again: () => void }) {
  const [from, setFrom] = useState<string>(options.from);
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const fields = fieldsOf(event.currentTarget);
    const before = location.hash;
    navigate(['topics', options.topic, 'records'], {
      from, at: isTime(from) ? new Date(fields('time')).getTime() : fields('offset'),
      ...Object.fromEntries(['key', 'partition', 'filter', 'in', 'format', 'uncommitted'].map((name) => [name, fields(name)])),
    });
    if (location.hash === before) again();
  };
  return (
    <form className="toolbar search" onSubmit={submit}>
      <Select label="Read" name="from" options={STARTS.filter(([name]) => indexed || name !== 'key')} initial={from} onChange={setFrom} />
      {from === 'key' && <Input label="Exact key" name="key" required defaultValue={options.key} />}
      {from === 'offset' && <Input label="Offset" name="offset" type="number" min={0} required defaultValue={options.from === from ? options.at : 0} />}
      {isTime(from) && (
        <Input label={from === 'time' ? 'Timestamp' : 'Append time'} name="time" type="datetime-local" step={1} required
          defaultValue={localTime(options.from === from ? options.at : Date.now() - 3_600_000)} />
      )}
      <Input label="Partition" name="partition" type="number" min={0} placeholder="All" defaultValue={options.partition} />
      <Input label="Filter" name="filter" type="search" placeholder="Text to find  ( / )" defaultValue={options.filter} />
      <Select label="In" name="in" options={[['', 'Whole record'], ['key', 'Key']]} initial={options.keyOnly ? 'key' : ''} />
      <Select label="Show as" name="format" options={VALUE_FORMATS} initial={format} />
      {from !== 'key' && <Checkbox label="Uncommitted" name="uncommitted" defaultChecked={options.uncommitted} />}
      <button className="primary">Show</button>
    </form>
  );
}

const isPartial = ({ failures, hidden }: Listing) => failures.size > 0 || hidden.size > 0;

function Progress({ listing, search, options }: { listing: Listing; search: RecordSearch; options: ScanOptions }) {
  const { records, scanned, total, skipped, state } = listing;
  const tail = options.from === 'tail';
  const found = options.filter ? `${count(records.length)} found` : plural(records.length, 'record');
  return (
    <div className="progress">
      {tail ? <span className={`status ${state === 'running' ? 'good' : 'neutral'}`}>{state === 'running' ? 'Following' : 'Paused'}</span>
        : options.from !== 'key' && <progress aria-label="Offsets read" value={state === 'done' ? 1 : scanned / (total || 1)} />}
      <span>
        <b>{!tail && records.length > 0 && isPartial(listing) && 'At least '}{found}</b>
        <span className="muted">
          {tail ? skipped > 0 && ` · skipped ${count(skipped)} to keep up`
            : options.from !== 'key' && ` · read ${count(scanned)} of ${plural(total, isPartial(listing) ? 'readable offset' : 'offset')}`}
          {state === 'full' && ' · The page holds no more. Narrow the search to see the rest.'}
        </span>
      </span>
      {(state === 'running' || state === 'paused') && (
        <button className="small" onClick={() => (state === 'running' ? search.pause() : search.resume())}>
          {state === 'running' ? (tail ? 'Pause' : 'Stop') : tail ? 'Resume' : 'Load more'}
        </button>
      )}
    </div>
  );
}

function RecordDialog({ topic, record, format, onClose }: { topic: string; record: FoundRecord; format: string; onClose: () => void }) {
  const { partition, offset } = record;
  return (
    <Dialog wide title={`Partition ${partition}, offset ${offset}`} onClose={onClose}>
      <Facts items={[['Timestamp', preciseTime(record.timestampMs)], ['Key', <Bytes value={record.key} most={4096} />]]} />
      {record.headers.length > 0 && <h3>Headers</h3>}
      <Facts items={record.headers.slice(0, 1000).map(({ key, value }) => [key, <Bytes value={value} most={4096} />])} />
      {record.value === undefined ? <p>The value is null: this record is a tombstone.</p> : <ValueView value={record.value} format={format} />}
      <footer>
        <a href={href(['topics', topic, 'records'], { from: 'offset', at: offset, partition })} onClick={onClose}>Read on from this record</a>
        <button onClick={onClose}>Close</button>
      </footer>
    </Dialog>
  );
}

function NothingFound({ listing, options }: { listing: Listing; options: ScanOptions }) {
  if (listing.state === 'failed') return null;
  if (options.from === 'tail') return <Empty title="Waiting for records">New ones appear here as they are produced.</Empty>;
  if (listing.state !== 'done') return <p className="loading">{listing.state === 'running' ? 'Reading…' : 'Nothing was found so far.'}</p>;
  if (options.from === 'key' && listing.total === 0) return <Empty title="No committed record has this key">A key must match exactly.</Empty>;
  if (isPartial(listing)) return <Empty title="Nothing was found in the part that can be read">The rest may have such records.</Empty>;
  if (listing.total > 0 && options.filter) return <Empty title="No record matches">Try a shorter filter, or an earlier start.</Empty>;
  if (listing.total > 0 && !options.uncommitted) return <Empty title="No committed records here">Choose Uncommitted to see those of aborted transactions.</Empty>;
  return <Empty title="No records here" command={`echo hello | varve produce ${options.topic}`}>Choose another start or partition, or produce a record.</Empty>;
}

/** Says which records the list cannot have. */
function Gaps({ listing: { failures, hidden } }: { listing: Listing }) {
  const [failure] = failures.values();
  return (
    <>
      {failure && (
        <Notice tone="warning">
          <strong>{partitionsText([...failures.keys()])} could not be read, so records may be missing here</strong>
          <span>{sentence(failure.message)}. The <a href="#/">overview</a> says more.</span>
        </Notice>
      )}
      {hidden.size > 0 && (
        <Notice tone="warning">
          <strong>An open transaction hides up to {plural(sum([...hidden.values()], (offsets) => offsets), 'record')}</strong>
          <span>
            {partitionsText([...hidden.keys()])} can be read only up to its first record, which also hides the later ones of other producers.
            Choose Uncommitted to see them, or look at the <a href="#/transactions">transactions</a>.
          </span>
        </Notice>
      )}
    </>
  );
}

function Results({ options, format }: { options: ScanOptions; format: string }) {
  const [listing, setListing] = useState<Listing>();
  const [search] = useState(() => new RecordSearch(options, setListing));
  const [opened, setOpened] = useState<FoundRecord>();
  useEffect(() => {
    search.resume();
    return () => search.pause();
  }, [search]);
  if (!listing) return null;
  const columns: Column<FoundRecord>[] = [
    { title: 'Partition', kind: 'number', cell: (record) => record.partition },
    { title: 'Offset', kind: 'number', cell: (record) => <button className="link" onClick={() => setOpened(record)}>{record.offset}</button> },
    { title: 'Timestamp', cell: (record) => preciseTime(record.timestampMs) },
    { title: 'Key', cell: (record) => <div className="key"><Bytes value={record.key} /></div> },
    { title: 'Value', kind: 'wide', cell: (record) => (
      <div className="preview" onClick={() => setOpened(record)}>
        {record.value ? <ValuePreview value={record.value} format={format} /> : <Bytes value={record.value} />}
      </div>
    ) },
    { title: 'Size', kind: 'number', cell: (record) => size(byteLength(record.value ?? '')) },
  ];
  return (
    <>
      <Progress listing={listing} search={search} options={options} />
      {listing.error && <Failure error={listing.error}>Choose Show to start again.</Failure>}
      {!listing.error && <Gaps listing={listing} />}
      <Table label="records" rows={listing.records} columns={columns} rowKey={(record) => `${record.partition}/${record.offset}`}
        empty={<NothingFound listing={listing} options={options} />} />
      {opened && <RecordDialog topic={options.topic} record={opened} format={format} onClose={() => setOpened(undefined)} />}
    </>
  );
}

export function Records({ topic, valueFormat, indexed, query }: { topic: string; valueFormat?: string; indexed: boolean; query: URLSearchParams }) {
  const format = [query.get('format'), valueFormat].find((name) => VALUE_FORMATS.some(([known]) => known === name)) ?? 'auto';
  const options = optionsOf(topic, query, format);
  const [round, setRound] = useState(0);
  const again = () => setRound((before) => before + 1);
  useEffect(() => {
    if (options.from !== 'tail') window.addEventListener(RECORDS_CHANGED_EVENT, again);
    return () => window.removeEventListener(RECORDS_CHANGED_EVENT, again);
  });
  return (
    <Card>
      <SearchForm key={`form ${query}`} options={options} format={format} indexed={indexed} again={again} />
      <Results key={`${round} ${query}`} options={options} format={format} />
    </Card>
  );
}
