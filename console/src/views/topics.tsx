// The list of topics.
import { useState } from 'react';
import type { Topic } from 'wire';
import { allPages, change, read } from '../api';
import { getTopic, MeasuredTopic, measureTopic } from '../cluster';
import { duration, plural, size, sum, time } from '../format';
import { usePoll, useRowPoll } from '../poll';
import { navigate } from '../route';
import { parseSetting } from '../setting_values';
import { Action, Checkbox, Field, Fields, Input, parsePairs } from '../ui/dialog';
import { Card, Empty, Loaded, NameLink, NoneListed, Page, Unknown } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';

export const settingOf = (topic: Topic, name: string) => topic.settings.find((setting) => setting.name === name)?.value;

const LEAST_RESTORE_GAP = 2 ** 38;

/** An upper bound of the records, because compaction and transactions leave offsets without one. Undefined across the offset gap of a restore. */
export function offsetsIn(spans: [start: number, end: number][]): number | undefined {
  const counts = spans.map(([start, end]) => end - start);
  return counts.some((offsets) => offsets >= LEAST_RESTORE_GAP) ? undefined : sum(counts, (offsets) => offsets);
}

/** Without its leader, a replica may not know all records of its partition. */
export const atLeast = (topic: MeasuredTopic) =>
  (topic.unmeasured.size > 0 || topic.partitions.some(({ leaderNode }) => leaderNode === 0) ? 'at least ' : '');

/** Undefined if the number is unknown. Show it after `atLeast`. */
export function recordCount(topic: MeasuredTopic): number | undefined {
  const records = offsetsIn(topic.partitions.map(({ logStart, highWatermark }) => [Number(logStart), Number(highWatermark)]));
  return records === 0 && atLeast(topic) ? undefined : records;
}

export const topicSize = (topic: MeasuredTopic) => `${atLeast(topic)}${size(sum(topic.partitions, (partition) => partition.sizeBytes))}`;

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
  const records = recordCount(data);
  if (records === undefined) return <>{topicSize(data)}</>;
  return <>{atLeast(data)}{plural(records, 'record')} <span className="muted">· {topicSize(data)}</span></>;
}

async function createTopic(fields: Fields): Promise<string> {
  const name = fields('name').trim();
  await change('TopicService/CreateTopic', {
    name,
    partitions: Number(fields('partitions')),
    replicationFactor: Number(fields('replication')),
    settings: parsePairs(fields('settings')).map(([setting, value]) => parseSetting(setting, value)),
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
      <Field label="Settings" hint="One name=value on each line. Write times as 7d or 500ms, and sizes as 10GiB.">
        <textarea name="settings" rows={3} spellCheck={false} placeholder="retention.ms=7d" />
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
              empty={(
                <NoneListed what="topics">
                  <Empty title="No topics yet" command="varve topic create orders --partitions 6">Choose Create topic, or use the command line.</Empty>
                </NoneListed>
              )} />
          </Card>
        )}
      </Loaded>
    </Page>
  );
}
