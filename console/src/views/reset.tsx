// The dialog that previews and then resets a group's offsets.
import { useState } from 'react';
import type { OffsetResetResult } from 'wire';
import { ApiError, change, read, Request } from '../api';
import { getTopic } from '../cluster';
import { count, plural } from '../format';
import { usePoll } from '../poll';
import { featuresOf, isTime, timePosition } from '../time_position';
import { Fields, FormDialog, Input, Select, usePreview } from '../ui/dialog';
import { Badge, Notice } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { localTime } from './records';

type Resets = NonNullable<Request<'GroupService/ResetOffsets'>['resets']>;

const TARGETS: [string, string][] = [
  ['start', 'The oldest record'], ['end', 'The end'], ['time', 'A time'], ['appended', 'An append time'],
  ['offset', 'An offset'], ['shift', 'A distance from the committed offset'],
];

function targetOf(fields: Fields): Resets[number] {
  switch (fields('to')) {
    case 'start': return { position: { start: true } };
    case 'end': return { position: { end: true } };
    case 'time':
    case 'appended': return { position: timePosition(fields('to'), new Date(fields('time')).getTime()) };
    case 'offset': return { position: { offset: fields('offset') } };
    default: return { shift: fields('shift') };
  }
}

const keyOf = ({ topic, partition }: OffsetResetResult) => `${topic}/${partition}`;

interface PreviewedReset extends OffsetResetResult {
  logStart: number;
  topicId?: string;
}

/** A topic that cannot be described has no id. */
async function idsOf(topics: string[]): Promise<Map<string, string | undefined>> {
  const idOf = async (name: string) => [name, await getTopic(name).then(({ id }) => id, () => undefined)] as const;
  return new Map(await Promise.all([...new Set(topics)].map(idOf)));
}

function effect({ formerOffset, offset, logStart, error }: PreviewedReset) {
  if (error) return <span className="failure">{error.message}</span>;
  // The records below the log start are gone, so a reset does not skip them.
  const distance = Number(offset) - Math.max(Number(formerOffset), logStart);
  if (distance > 0) return <Badge tone="warning">skips {count(distance)}</Badge>;
  if (formerOffset === '-1') return 'gets its first offset';
  if (distance < 0) return `reads ${count(-distance)} again`;
  return <span className="muted">{offset === formerOffset ? 'no change' : 'skips nothing'}</span>;
}

const COLUMNS: Column<PreviewedReset>[] = [
  { title: 'Topic', cell: (result) => <span className="name">{result.topic}</span> },
  numberColumn('Partition', (result) => result.partition),
  numberColumn('Now', (result) => (result.formerOffset === '-1' ? undefined : result.formerOffset)),
  numberColumn('Afterwards', (result) => (result.error ? undefined : result.offset)),
  { title: 'Effect', cell: effect },
];

async function findEffects(group: string, topics: string[], fields: Fields): Promise<PreviewedReset[]> {
  const chosen = fields('partition') === '' ? [] : [Number(fields('partition'))];
  const tryOut = async (target: Resets[number], scope: Resets) =>
    (await change('GroupService/ResetOffsets', {
      group, resets: scope.map((each) => ({ ...each, ...target })), dryRun: true, requiredFeatures: featuresOf(target.position),
    })).results;
  const ids = await idsOf(topics);
  const oldest = await tryOut({ position: { start: true } }, topics.map((topic) => ({ topic, partitions: chosen })));
  // The broker applies an offset or a shift only to partitions that are named.
  const results = await tryOut(targetOf(fields), oldest.map(({ topic, partition }) => ({ topic, partitions: [partition] })));
  const starts = new Map(oldest.filter(({ error }) => !error).map((result) => [keyOf(result), Number(result.offset)]));
  return results.map((result) => ({ ...result, logStart: starts.get(keyOf(result)) ?? 0, topicId: ids.get(result.topic) }));
}

/** Sets exactly the offsets of the preview, although the end of a partition may have moved since. */
async function apply(group: string, preview: PreviewedReset[]): Promise<string> {
  const ids = await idsOf(preview.map(({ topic }) => topic));
  const replaced = preview.find(({ topic, topicId }) => ids.get(topic) !== topicId);
  if (replaced) throw new Error(`Nothing was reset, because topic ${replaced.topic} was deleted or created again after the preview.`);
  const resets = preview.filter(({ error }) => !error)
    .map(({ topic, partition, offset }) => ({ topic, partitions: [partition], position: { offset } }));
  const { results } = await change('GroupService/ResetOffsets', { group, resets });
  const [first, ...others] = [...results, ...preview].flatMap(({ error }) => (error ? [ApiError.fromStatus(error)] : []));
  if (!first) return `Reset the offsets of ${plural(results.length, 'partition')}.`;
  const failed = others.length + 1;
  const rest = failed < preview.length ? ', and the rest were reset' : '';
  throw new ApiError(`${count(failed)} of ${plural(preview.length, 'partition')} failed${rest}: ${first.message}`, first.reason, first.details);
}

export function ResetDialog({ group, topics, onClose }: { group: string; topics: string[]; onClose: () => void }) {
  const [to, setTo] = useState('start');
  const members = usePoll(() => read('GroupService/DescribeGroup', { group })).data?.members.length ?? 0;
  const { preview, load, discard } = usePreview<PreviewedReset[]>();
  const ready = preview?.some(({ error }) => !error) ?? false;
  const run = (fields: Fields) =>
    (preview && ready ? apply(group, preview) : load(findEffects(group, fields('topic') ? [fields('topic')] : topics, fields)));
  return (
    <FormDialog wide title={`Reset the offsets of ${group}`} submit={ready ? 'Reset offsets' : 'Preview'} danger={ready} run={run} onEdit={discard} onClose={onClose}>
      {members > 0 && <Notice tone="warning">The group has {plural(members, 'member')}. Stop its consumers before you reset it.</Notice>}
      <div className="row">
        <Select label="Topic" name="topic" options={[['', 'All topics of the group'], ...topics.map((topic): [string, string] => [topic, topic])]} />
        <Input label="Partition" name="partition" type="number" min={0} placeholder="All" />
      </div>
      <div className="row">
        <Select label="Move to" name="to" options={TARGETS} onChange={setTo} />
        {isTime(to) && <Input label="Time" name="time" type="datetime-local" step={1} required defaultValue={localTime(Date.now() - 3_600_000)} />}
        {to === 'offset' && <Input label="Offset" name="offset" type="number" min={0} required />}
        {to === 'shift' && <Input label="Records, negative to go back" name="shift" type="number" required defaultValue={-100} />}
      </div>
      {preview && (
        <div className="card">
          <Table label="preview" rows={preview} columns={COLUMNS} rowKey={keyOf} empty={null} />
        </div>
      )}
    </FormDialog>
  );
}
