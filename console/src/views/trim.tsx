// The dialog that previews and then deletes the oldest records of a topic.
import { useState } from 'react';
import type { Topic } from 'wire';
import { ApiError, callAt } from '../api';
import { partitionsText, plural } from '../format';
import { PartitionLeaders } from '../partition_leaders';
import { isTime, timePosition } from '../time_position';
import { Fields, FormDialog, Input, Select, usePreview } from '../ui/dialog';
import { Notice } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { RECORDS_CHANGED_EVENT } from './produce';
import { localTime } from './records';
import { offsetsIn } from './topics';

const EXTENTS: [string, string][] = [['offset', 'Before an offset'], ['time', 'Before a time'], ['appended', 'Appended before a time'], ['all', 'All']];
const TRIM_TIMEOUT_MS = 15_000;

/** The offsets from `start` to below `before` go, and those from there to `end` stay. */
interface Cut {
  partition: number;
  start: number;
  before: number;
  end: number;
}

const lossOf = ({ start, before }: Cut) => offsetsIn([[start, before]]);

function lossText(cuts: Cut[]): string {
  const records = offsetsIn(cuts.map(({ start, before }) => [start, before]));
  return records === undefined ? 'an unknown number of records' : plural(records, 'record');
}

const COLUMNS: Column<Cut>[] = [
  numberColumn('Partition', (cut) => cut.partition),
  numberColumn('New log start', (cut) => cut.before),
  numberColumn('Records that go', lossOf),
  numberColumn('Records that stay', ({ before, end }) => offsetsIn([[before, end]])),
];

function failIfAnyFailed({ failures }: PartitionLeaders, what: string) {
  const [first] = failures.values();
  if (first) throw new ApiError(`${partitionsText([...failures.keys()])} ${what}: ${first.message}`, first.reason, first.details);
}

async function findCuts(topic: Topic, fields: Fields): Promise<Cut[]> {
  const leaders = new PartitionLeaders(topic.name, fields('partition') === '' ? undefined : Number(fields('partition')), topic.id);
  const starts = await leaders.offsets(await leaders.find(), { start: true });
  const byTime = isTime(fields('extent')) && await leaders.offsets(starts.keys(), timePosition(fields('extent'), new Date(fields('time')).getTime()));
  const ends = await leaders.offsets((byTime || starts).keys(), { end: true });
  failIfAnyFailed(leaders, 'could not be read, so nothing was deleted');
  return [...ends].sort(([a], [b]) => a - b).map(([partition, end]) => {
    const start = starts.get(partition) ?? 0;
    const wanted = byTime ? byTime.get(partition) ?? start : fields('extent') === 'all' ? end : Number(fields('offset'));
    if (wanted > end) throw new ApiError(`Partition ${partition} ends at offset ${end}.`, '', { advice: 'Give a lower offset, or choose All.' });
    return { partition, start, before: Math.max(start, wanted), end };
  });
}

/** Deletes exactly the offsets of the preview, so records that were produced since then stay. */
async function trim(topic: Topic, cuts: Cut[]): Promise<string> {
  const leaders = new PartitionLeaders(topic.name, undefined, topic.id);
  await leaders.find();
  const items = cuts.map(({ partition, before }) => ({ topic: topic.name, topicId: topic.id, partition, offset: String(before) }));
  const done = await leaders.askUntilAnswered(items, (node, part) => callAt(node, 'LogService/DeleteRecords', { items: part }, TRIM_TIMEOUT_MS));
  window.dispatchEvent(new Event(RECORDS_CHANGED_EVENT));
  failIfAnyFailed(leaders, done.length > 0 ? 'failed, and the others were trimmed' : 'failed');
  return `Deleted ${lossText(cuts)} of ${topic.name}.`;
}

export function TrimDialog({ topic, onClose }: { topic: Topic; onClose: () => void }) {
  const [extent, setExtent] = useState('offset');
  const { preview, load, discard } = usePreview<Cut[]>();
  const cuts = preview?.filter(({ start, before }) => before > start) ?? [];
  const ready = cuts.length > 0;
  const run = (fields: Fields) => (ready ? trim(topic, cuts) : load(findCuts(topic, fields)));
  return (
    <FormDialog wide title={`Trim ${topic.name}`} submit={ready ? 'Delete records' : 'Preview'} danger={ready}
      confirmation={ready ? topic.name : undefined} run={run} onEdit={discard} onClose={onClose}>
      <div className="row">
        <Input label="Partition" name="partition" type="number" min={0} placeholder="All" />
        <Select label="Records to delete" name="extent" options={EXTENTS} onChange={setExtent} />
        {extent === 'offset' && <Input label="Offset" name="offset" type="number" min={1} required />}
        {isTime(extent) && <Input label="Time" name="time" type="datetime-local" step={1} required defaultValue={localTime(Date.now() - 86_400_000)} />}
      </div>
      {preview && !ready && <Notice tone="neutral">No record would be deleted.</Notice>}
      {preview && ready && (
        <>
          <Notice tone="warning">
            <strong>This deletes {lossText(cuts)} in {plural(cuts.length, 'partition')}, whether or not consumers have read them.</strong>
            <span>It cannot be undone. The numbers include compacted records and transaction markers.</span>
          </Notice>
          <div className="card"><Table label="preview" rows={preview} columns={COLUMNS} rowKey={(cut) => cut.partition} empty={null} /></div>
        </>
      )}
    </FormDialog>
  );
}
