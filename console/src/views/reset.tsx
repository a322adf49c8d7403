// The dialog that previews and then resets a group's offsets.
import { useRef, useState } from 'react';
import type { OffsetResetResult } from 'wire';
import { ApiError, change, Request } from '../api';
import { count, plural } from '../format';
import { Fields, FormDialog, Input, Select } from '../ui/dialog';
import { Badge, Notice } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { localTime } from './records';

type Resets = NonNullable<Request<'GroupService/ResetOffsets'>['resets']>;

const TARGETS: [string, string][] = [
  ['start', 'The oldest record'], ['end', 'The end'], ['time', 'A time'], ['offset', 'An offset'], ['shift', 'A distance from the committed offset'],
];

function targetOf(fields: Fields): Resets[number] {
  switch (fields('to')) {
    case 'start': return { position: { start: true } };
    case 'end': return { position: { end: true } };
    case 'time': return { position: { appendTimeMs: String(new Date(fields('time')).getTime()) } };
    case 'offset': return { position: { offset: fields('offset') } };
    default: return { shift: fields('shift') };
  }
}

function effect({ formerOffset, offset, error }: OffsetResetResult) {
  if (error) return <Badge tone="critical">{error.message}</Badge>;
  const distance = Number(offset) - Number(formerOffset);
  if (formerOffset === '-1') return 'gets its first offset';
  if (distance === 0) return <span className="muted">no change</span>;
  return distance < 0 ? `reads ${count(-distance)} again` : <Badge tone="warning">skips {count(distance)}</Badge>;
}

const COLUMNS: Column<OffsetResetResult>[] = [
  { title: 'Topic', cell: (result) => <span className="name">{result.topic}</span> },
  numberColumn('Partition', (result) => result.partition),
  numberColumn('Now', (result) => (result.formerOffset === '-1' ? undefined : result.formerOffset)),
  numberColumn('Afterwards', (result) => (result.error ? undefined : result.offset)),
  { title: 'Effect', cell: effect },
];

/** Sets exactly the offsets of the preview, although the end of a partition may have moved since. */
async function apply(group: string, preview: OffsetResetResult[]): Promise<string> {
  const resets = preview.filter(({ error }) => !error)
    .map(({ topic, partition, offset }) => ({ topic, partitions: [partition], position: { offset } }));
  const { results } = await change('GroupService/ResetOffsets', { group, resets });
  const [first, ...others] = results.flatMap(({ error }) => (error ? [ApiError.fromStatus(error)] : []));
  if (!first) return `Reset the offsets of ${plural(results.length, 'partition')}.`;
  throw new ApiError(`${count(others.length + 1)} of ${plural(results.length, 'partition')} failed: ${first.message}`, first.reason, first.details);
}

export function ResetDialog({ group, topics, members, onClose }: { group: string; topics: string[]; members: number; onClose: () => void }) {
  const [to, setTo] = useState('start');
  const [preview, setPreview] = useState<OffsetResetResult[]>();
  const edits = useRef(0);
  const ready = preview?.some(({ error }) => !error) ?? false;
  const run = async (fields: Fields) => {
    if (preview && ready) return apply(group, preview);
    const partitions = fields('partition') === '' ? [] : [Number(fields('partition'))];
    const resets = (fields('topic') ? [fields('topic')] : topics).map((topic) => ({ topic, partitions, ...targetOf(fields) }));
    const asked = edits.current;
    const { results } = await change('GroupService/ResetOffsets', { group, resets, dryRun: true });
    if (asked === edits.current) setPreview(results);
    return undefined;
  };
  const edited = () => {
    edits.current++;
    setPreview(undefined);
  };
  return (
    <FormDialog wide title={`Reset the offsets of ${group}`} submit={ready ? 'Reset offsets' : 'Preview'} danger={ready} run={run} onEdit={edited} onClose={onClose}>
      {members > 0 && <Notice tone="warning">The group has {plural(members, 'member')}. Stop its consumers before you reset it.</Notice>}
      <div className="row">
        <Select label="Topic" name="topic" options={[['', 'All topics of the group'], ...topics.map((topic): [string, string] => [topic, topic])]} />
        <Input label="Partition" name="partition" type="number" min={0} placeholder="All" />
      </div>
      <div className="row">
        <Select label="Move to" name="to" options={TARGETS} onChange={setTo} />
        {to === 'time' && <Input label="Time" name="time" type="datetime-local" step={1} required defaultValue={localTime(Date.now() - 3_600_000)} />}
        {to === 'offset' && <Input label="Offset" name="offset" type="number" min={0} required />}
        {to === 'shift' && <Input label="Records, negative to go back" name="shift" type="number" required defaultValue={-100} />}
      </div>
      {preview && (
        <div className="card">
          <Table label="preview" rows={preview} columns={COLUMNS} rowKey={(result) => `${result.topic}/${result.partition}`} empty={null} />
        </div>
      )}
    </FormDialog>
  );
}
