// One topic: its records, its partitions and its settings.
import { useState } from 'react';
import type { Partition, PartitionStatus, TopicSetting } from 'wire';
import { change } from '../api';
import { describeLeaders, getTopic, MeasuredTopic, measureTopic, recreatedError } from '../cluster';
import { count, plural, size } from '../format';
import { usePoll } from '../poll';
import { href, navigate } from '../route';
import { meaning } from '../setting_values';
import { Action, DialogButton, Fields, FormDialog, Input } from '../ui/dialog';
import { Badge, Card, Failure, Loaded, Page, Stats, Tabs } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { Events } from './events';
import { ProduceAction } from './produce';
import { Records } from './records';
import { Losses, useLosses } from './topic_losses';
import { SettingDialog } from './topic_setting';
import { atLeast, recordCount, settingOf, topicSize } from './topics';
import { TrimDialog } from './trim';

// Beyond this, the state of the replicas is fetched only on request: it takes 1 KiB for each.
const ALWAYS_SURVEYED_PARTITIONS = 1000;
const TABS: [string, string][] = [['records', 'Records'], ['partitions', 'Partitions'], ['settings', 'Settings'], ['events', 'Events']];

function Replicas({ partition, status }: { partition: Partition; status?: PartitionStatus }) {
  return (
    <span className="badges">
      {partition.replicaNodes.map((node) => {
        const replica = status?.replicas.find((each) => each.node === node);
        if (!replica || replica.inSync) return <Badge key={node} tone={replica ? 'good' : 'neutral'}>{node}</Badge>;
        return <Badge key={node} tone={replica.live ? 'warning' : 'critical'}>node {node} {replica.live ? 'behind' : 'down'}</Badge>;
      })}
    </span>
  );
}

function Partitions({ topic, surveyed, survey }: { topic: MeasuredTopic; surveyed: boolean; survey: () => void }) {
  const leaders = usePoll(async () => (surveyed ? describeLeaders(topic.name) : undefined));
  const statusOf = (row: Partition) => leaders.data?.get(row.partition);
  const stateOf = (row: Partition) => {
    if (row.leaderNode === 0) return 'no leader';
    if (!leaders.data) return 'has a leader';
    if (!statusOf(row)) return 'leader silent';
    return statusOf(row)?.underReplicated ? 'under-replicated' : 'in sync';
  };
  const tones = { 'no leader': 'critical', 'leader silent': 'critical', 'under-replicated': 'warning', 'in sync': 'good', 'has a leader': 'neutral' } as const;
  const measured = (of: (row: Partition) => string) => (row: Partition) => (topic.unmeasured.has(row.partition) ? undefined : of(row));
  const columns: Column<Partition>[] = [
    { title: 'Partition', sort: (row) => row.partition,
      cell: (row) => <a className="name" href={href(['topics', topic.name, 'records'], { partition: row.partition })}>{row.partition}</a> },
    { title: 'State', sort: stateOf, cell: (row) => <Badge tone={tones[stateOf(row)]}>{stateOf(row)}</Badge> },
    { title: 'Leader', sort: (row) => row.leaderNode, cell: (row) => (row.leaderNode ? `Node ${row.leaderNode}` : '–') },
    { title: 'Replicas', cell: (row) => <Replicas partition={row} status={statusOf(row)} /> },
    numberColumn('Log start', measured((row) => row.logStart)),
    numberColumn('High watermark', measured((row) => row.highWatermark)),
    numberColumn('Size', measured((row) => row.sizeBytes), size),
  ];
  return (
    <Card>
      {leaders.error && <Failure error={leaders.error} />}
      <Table label="partitions" rows={topic.partitions} columns={columns} rowKey={(row) => row.partition} empty={null}
        searchText={(row) => `${row.partition} ${stateOf(row)}`}
        tools={!surveyed && <button onClick={survey}>Check all replicas</button>} />
    </Card>
  );
}

function recordsText(topic: MeasuredTopic): string {
  const records = recordCount(topic);
  return records === undefined ? 'unknown' : `${atLeast(topic)}${count(records)}`;
}

function EditSetting({ topic, setting }: { topic: MeasuredTopic; setting: TopicSetting }) {
  return (
    <DialogButton label="Edit" look="small" about={`Edit: Change ${setting.name}`}>
      {(close) => <SettingDialog topic={topic} setting={setting} onClose={close} />}
    </DialogButton>
  );
}

function AddPartitionsDialog({ topic, onClose }: { topic: MeasuredTopic; onClose: () => void }) {
  const { losses, accepted, discard } = useLosses();
  const loses = losses.length > 0;
  const run = async (fields: Fields) => {
    const addPartitions = { name: topic.name, id: topic.id, partitions: Number(fields('partitions')) };
    if (!await accepted({ addPartitions })) return undefined;
    await change('TopicService/AddPartitions', addPartitions);
    return `${topic.name} has ${plural(fields('partitions'), 'partition')} now.`;
  };
  return (
    <FormDialog title={`Add partitions to ${topic.name}`} submit={loses ? 'Add anyway' : 'Add'} danger={loses}
      confirmation={loses ? topic.name : undefined} run={run} onEdit={discard} onClose={onClose}>
      <p>Partitions cannot be removed again, and keys may go to other partitions from now on.</p>
      <Input label="Partitions in all" name="partitions" type="number" required min={topic.partitionCount + 1} max={10_000} defaultValue={topic.partitionCount + 1} />
      <Losses losses={losses} />
    </FormDialog>
  );
}

function Settings({ topic }: { topic: MeasuredTopic }) {
  const target = { name: topic.name, id: topic.id };
  const replicate = async (fields: Fields) => {
    await change('TopicService/AlterTopic', { ...target, replicationFactor: Number(fields('replication')) });
    return `The brokers are bringing each partition to ${plural(fields('replication'), 'replica')}.`;
  };
  const tools = (
    <div className="actions">
      <DialogButton label="Add partitions">{(close) => <AddPartitionsDialog topic={topic} onClose={close} />}</DialogButton>
      <Action label="Change replication" title={`Change the replication of ${topic.name}`} submit="Change" run={replicate}>
        <p>The brokers copy or delete replicas in the background. Fewer replicas survive fewer failures.</p>
        <Input label="Replication factor" name="replication" type="number" required min={1} max={99} defaultValue={topic.replicationFactor} />
      </Action>
    </div>
  );
  const columns: Column<TopicSetting>[] = [
    { title: 'Setting', cell: (setting) => <code>{setting.name}</code> },
    { title: 'Value', cell: (setting) => <code className="name">{setting.value}</code> },
    { title: 'Meaning', cell: (setting) => <span className="muted">{meaning(setting.name, setting.value)}</span> },
    { title: 'Source', cell: (setting) => (setting.isDefault ? <span className="muted">{setting.fromCluster ? 'cluster default' : 'default'}</span> : <Badge tone="good">set for this topic</Badge>) },
    { title: 'Actions', kind: 'actions', cell: (setting) => <EditSetting topic={topic} setting={setting} /> },
  ];
  return (
    <Card>
      <Table label="settings" rows={topic.settings} columns={columns} rowKey={(setting) => setting.name}
        searchText={(setting) => setting.name} tools={tools} empty={null} />
    </Card>
  );
}

function contentsText(topic: MeasuredTopic): string {
  const records = recordCount(topic);
  if (records === 0) return 'no records';
  return `${records === undefined ? 'an unknown number of records' : atLeast(topic) + plural(records, 'record')} (${topicSize(topic)})`;
}

function TopicActions({ topic }: { topic: MeasuredTopic }) {
  const remove = async () => {
    // The broker refuses another id too, but advises creating the topic.
    if ((await getTopic(topic.name)).id !== topic.id) throw recreatedError(topic.name);
    await change('TopicService/DeleteTopic', { name: topic.name, id: topic.id });
    navigate(['topics']);
    return `Deleted the topic ${topic.name}.`;
  };
  return (
    <>
      <Action label="Delete" danger title={`Delete ${topic.name}?`} submit="Delete topic" confirmation={topic.name} run={remove}>
        <p>This deletes {plural(topic.partitionCount, 'partition')} with {contentsText(topic)}, and the offsets that groups have committed there. It cannot be undone.</p>
      </Action>
      <DialogButton label="Trim" look="danger">{(close) => <TrimDialog topic={topic} onClose={close} />}</DialogButton>
      <ProduceAction topic={topic} />
    </>
  );
}

export function TopicPage({ name, tab = 'records', query }: { name: string; tab?: string; query: URLSearchParams }) {
  const polled = usePoll(() => measureTopic(name));
  const [surveyWanted, setSurveyWanted] = useState(false);
  const body = (topic: MeasuredTopic) => {
    const surveyed = surveyWanted || topic.partitionCount <= ALWAYS_SURVEYED_PARTITIONS;
    if (tab === 'partitions') return <Partitions key={String(surveyed)} topic={topic} surveyed={surveyed} survey={() => setSurveyWanted(true)} />;
    if (tab === 'settings') return <Settings topic={topic} />;
    if (tab === 'events') return null;
    return <Records key={topic.id} topic={name} valueFormat={settingOf(topic, 'value.format')} indexed={settingOf(topic, 'key.index') === 'true'} query={query} />;
  };
  const known = polled.error ? undefined : polled.data;
  const actions = polled.data && !name.startsWith('@') && <TopicActions topic={polled.data} />;
  const leaderless = known?.partitions.filter((partition) => partition.leaderNode === 0).length ?? 0;
  return (
    <Page title={name} parent="topics" actions={actions}
      badge={leaderless > 0 && <Badge tone="critical">{plural(leaderless, 'partition')} without a leader</Badge>}>
      <Loaded polled={polled}>
        {(topic) => (
          <>
            <Stats items={[['Records', recordsText(topic)], ['Size of one copy', topicSize(topic)],
              ['Partitions', count(topic.partitionCount)], ['Replication factor', topic.replicationFactor]]} />
            <Tabs base={['topics', name]} tabs={TABS} current={tab} />
            {body(topic)}
          </>
        )}
      </Loaded>
      {/* The events also explain a topic that is deleted or cannot be described now. */}
      {tab === 'events' && <Events subject={{ kind: 'topic', name }} searchable />}
    </Page>
  );
}
