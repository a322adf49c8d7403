// The list of topics.
import { useState } from 'react';
import type { Topic } from 'wire';
import { allPages, change, read } from '../api';
import { getTopic, MeasuredTopic, measureTopic } from '../cluster';
import { duration, plural, size, sum, time } from '../format';
import { usePoll, useRowPoll } from '../poll';
import { navigate } from '../route';
import { Action, Checkbox, Field, Fields, Input, parsePairs } from '../ui/dialog';
import { Card, Empty, Loaded, NameLink, Page, Unknown } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';

export const settingOf = (topic: Topic, name: string) => topic.settings.find((setting) => setting.name === name)?.value;

const LEAST_RESTORE_GAP = 2 ** 38;

/** An upper bound, because compaction and transactions leave offsets without a record. Undefined across the offset gap of a restore. */
export function offsetCount(topic: MeasuredTopic): number | undefined {
  const counts = topic.partitions.map((partition) => Number(partition.highWatermark) - Number(partition.logStart));
  return counts.some((offsets) => offsets >= LEAST_RESTORE_GAP) ? undefined : sum(counts, (offsets) => offsets);
}

export function topicSize(topic: MeasuredTopic): string {
  return `${topic.unmeasured.size > 0 ? 'at least ' : ''}${size(sum(topic.partitions, (partition) => partition.sizeBytes))}`;
}

function retention(topic: Topic): string {
  const policy = settingOf(topic, 'cleanup.policy') ?? 'delete';
  const ms = Number(settingOf(topic, 'retention.ms') ?? -1);
  const bytes = Number(settingOf(topic, 'retention.bytes') ?? -1);
  const limits = policy.includes('delete') ? [ms >= 0 && duration(ms), bytes >= 0 && size(bytes)] : [];
  return [policy.includes('compact') && 'compacted', ...limits].filter(Boolean).join(', ') || 'forever';
}

/** ListTopics leaves the settings out, so each row loads its own. */
function Retention({ name }: { name: string }) {
  const { data, error } = useRowPoll(() => getTopic(name));
  return !data || error ? <Unknown error={error} /> : <>{retention(data)}</>;
}

function Contents({ name }: { name: string }) {
  const { data, error } = useRowPoll(() => measureTopic(name));
  if (!data || error) return <Unknown error={error} />;
  const records = offsetCount(data);
  if (records === undefined) return <>{topicSize(data)}</>;
  return <>{plural(records, 'record')} <span className="muted">· {topicSize(data)}</span></>;
}

async function createTopic(fields: Fields): Promise<string> {
  const name = fields('name').trim();
  await change('TopicService/CreateTopic', {
    name,
    partitions: Number(fields('partitions')),
    replicationFactor: Number(fields('replication')),
    settings: parsePairs(fields('settings')).map(([setting, value]) => ({ name: setting, value })),
  });
  navigate(['topics', name]);
  return `Created the topic ${name}.`;
}

const COLUMNS: Column<Topic>[] = [
  { title: 'Name', cell: (topic) => <NameLink section="topics" name={topic.name} />, sort: (topic) => topic.name },
  numberColumn('Partitions', (topic) => topic.partitionCount),
  numberColumn('Replicas', (topic) => topic.replicationFactor),
  { title: 'Contents', kind: 'number', cell: (topic) => <Contents name={topic.name} /> },
  { title: 'Retention', cell: (topic) => <Retention name={topic.name} /> },
  { title: 'Created', cell: (topic) => time(topic.createdMs), sort: (topic) => Number(topic.createdMs) },
];

export function TopicsPage() {
  const [internal, setInternal] = useState(false);
  const topics = usePoll(async () =>
    (await allPages((pageToken) => read('TopicService/ListTopics', { pageToken, withInternal: true }))).flatMap((page) => page.topics), 5000);
  const create = (
    <Action label="Create topic" look="primary" title="Create a topic" submit="Create" run={createTopic}>
      <Input label="Name" name="name" required maxLength={249} hint="Letters, digits, dots, dashes and underscores." />
      <div className="row">
        <Input label="Partitions" name="partitions" type="number" min={1} max={10_000} defaultValue={1} required />
        <Input label="Replication factor" name="replication" type="number" min={1} max={99} placeholder="The cluster's default" />
      </div>
      <Field label="Settings" hint="One name=value on each line. Times are in milliseconds, and sizes in bytes.">
        <textarea name="settings" rows={3} spellCheck={false} placeholder="retention.ms=604800000" />
      </Field>
    </Action>
  );
  return (
    <Page title="Topics" actions={create}>
      <Loaded polled={topics}>
        {(all) => (
          <Card>
            <Table label="topics" rows={all.filter((topic) => internal || !topic.name.startsWith('@'))} columns={COLUMNS}
              rowKey={(topic) => topic.name} searchText={(topic) => topic.name} sortedBy="Name"
              tools={<Checkbox label="Show internal topics" checked={internal} onChange={(event) => setInternal(event.target.checked)} />}
              empty={<Empty title="No topics yet" command="varve topic create orders --partitions 6">Choose Create topic, or use the command line.</Empty>} />
          </Card>
        )}
      </Loaded>
    </Page>
  );
}
