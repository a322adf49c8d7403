// Consumer groups and share groups: the list, and one group with its members and its lag.
import { useState } from 'react';
import type { DescribeGroupReply, GroupMember, GroupPartition, GroupSummary, TopicPartitions } from 'wire';
import { change, read } from '../api';
import { listGroups } from '../cluster';
import { compact, count, duration, enumText, plural, ranges, sum, time, visible } from '../format';
import { addPoint } from '../history';
import { usePoll, useRowPoll } from '../poll';
import { navigate } from '../route';
import { LiveChart } from '../ui/chart';
import { Action, DialogButton, FormDialog, Select } from '../ui/dialog';
import { Badge, Card, Empty, Loaded, NameLink, NoneListed, Page, SilentBrokers, Stats, Unknown } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { Events } from './events';
import { HoldingTransactions } from './holding_transactions';
import { ResetDialog } from './reset';

const totalLag = (group: DescribeGroupReply) => sum(group.partitions, (partition) => partition.lagRecords ?? 0);
const longestLagMs = (group: DescribeGroupReply) =>
  group.partitions.reduce((longest, partition) => Math.max(longest, Number(partition.lagMs ?? 0)), 0);
// A partition has no lag while its leader does not answer, or a share group has no start offset in it.
const lagIsKnown = (group: DescribeGroupReply) => group.partitions.every((partition) => partition.lagRecords !== undefined);
const lagText = (group: DescribeGroupReply) => `${lagIsKnown(group) ? '' : 'at least '}${count(totalLag(group))}`;

async function describeGroup(name: string): Promise<DescribeGroupReply> {
  const group = await read('GroupService/DescribeGroup', { group: name });
  addPoint(`lag ${name}`, lagIsKnown(group) ? totalLag(group) : NaN);
  addPoint(`lag-time ${name}`, lagIsKnown(group) ? longestLagMs(group) : NaN);
  return group;
}

function State({ group }: { group: GroupSummary }) {
  const state = enumText(group.state);
  return <Badge tone={state === 'stable' ? 'good' : state === 'rebalancing' ? 'warning' : 'neutral'}>{state}</Badge>;
}

function Lag({ name }: { name: string }) {
  const { data, error } = useRowPoll(() => describeGroup(name));
  return data && !error ? <>{lagText(data)}</> : <Unknown error={error} />;
}

const PROTOCOLS: Record<string, string> = { native: 'varve', classic: 'Kafka classic', consumer: 'Kafka consumer', share: 'Kafka share' };
const GROUP_COLUMNS: Column<GroupSummary>[] = [
  { title: 'Name', cell: (group) => <NameLink section="groups" name={group.group} />, sort: (group) => group.group },
  { title: 'State', cell: (group) => <State group={group} />, sort: (group) => group.state },
  { title: 'Protocol', cell: (group) => PROTOCOLS[group.type] ?? (group.type || '–') },
  numberColumn('Members', (group) => group.members),
  { title: 'Lag in records', kind: 'number', cell: (group) => <Lag name={group.group} /> },
];

export function GroupsPage() {
  const groups = usePoll(listGroups);
  return (
    <Page title="Consumer groups">
      <Loaded polled={groups}>
        {({ items, silent }) => (
          <>
            <SilentBrokers nodes={silent} what="its groups" />
            <Card>
              <Table label="groups" rows={items} columns={GROUP_COLUMNS} rowKey={(group) => group.group} sortedBy="Name" searchText={(group) => group.group}
                empty={(
                  <NoneListed what="groups" silent={silent}>
                    <Empty title="No consumer groups yet" command="varve consume orders --group billing">A group appears when its first member joins.</Empty>
                  </NoneListed>
                )} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Assignment({ topics }: { topics: TopicPartitions[] }) {
  if (topics.length === 0) return <span className="muted">nothing</span>;
  return (
    <>
      {topics.slice(0, 10).map(({ topic, partitions }) => <div key={topic}><NameLink section="topics" name={topic} /> {ranges(partitions)}</div>)}
      {topics.length > 10 && <span className="muted">and {count(topics.length - 10)} more topics</span>}
    </>
  );
}

const MEMBER_COLUMNS: Column<GroupMember>[] = [
  { title: 'Member', cell: (member) => <code className="name">{visible(member.member)}</code>, sort: (member) => member.member },
  { title: 'Client', kind: 'address', cell: (member) => visible([member.clientId, member.clientHost].filter(Boolean).join(' at ')) || '–' },
  { title: 'Assigned partitions', cell: (member) => <Assignment topics={member.assigned} /> },
  { title: 'Joined', cell: (member) => time(member.joinedMs) },
  numberColumn('Last heartbeat', (member) => member.silentMs, (ms) => `${duration(ms)} ago`),
];

const topicOf = (row: GroupPartition) => row.committed?.topic ?? '';
const PARTITION_COLUMNS: Column<GroupPartition>[] = [
  { title: 'Topic', cell: (row) => <NameLink section="topics" name={topicOf(row)} />, sort: topicOf },
  numberColumn('Partition', (row) => row.committed?.partition),
  numberColumn('Committed offset', (row) => (row.committed?.offset === '-1' ? undefined : row.committed?.offset)),
  numberColumn('Lag in records', (row) => row.lagRecords),
  numberColumn('Lag in time', (row) => row.lagMs, duration),
  { title: 'Member', sort: (row) => row.member, cell: (row) => (
    <>
      {row.member ? <code className="name">{visible(row.member)}</code> : <span className="muted">none</span>}
      {row.pending && <div>waits for <NameLink section="transactions" name={row.pending.transactionalId} /></div>}
    </>
  ) },
];
// Many members of a share group read each partition.
const SHARE_PARTITION_COLUMNS = PARTITION_COLUMNS.filter(({ title }) => title !== 'Member')
  .map((column) => (column.title === 'Committed offset' ? { ...column, title: 'Start offset' } : column));

function DeleteOffsetsDialog(props: { name: string; group: DescribeGroupReply; topics: string[]; onClose: () => void }) {
  const { name, group, topics } = props;
  const isRead = (topic: string) => group.members.some((member) => member.assigned.some((held) => held.topic === topic));
  const [topic, setTopic] = useState(topics.find((each) => !isRead(each)) ?? topics[0] ?? '');
  const ofTopic = { ...group, partitions: group.partitions.filter((row) => topicOf(row) === topic) };
  const remove = async () => {
    await change('GroupService/DeleteGroupOffsets', { group: name, topic });
    return `Deleted the offsets of ${name} in ${topic}.`;
  };
  return (
    <FormDialog title={`Delete the offsets of ${name} in a topic?`} submit="Delete offsets" danger run={remove} onClose={props.onClose}>
      <Select label="Topic" name="topic" initial={topic} options={topics.map((each): [string, string] => [each, each])} onChange={setTopic} />
      <p>
        The group gives up its position in {plural(ofTopic.partitions.length, 'partition')}, with a lag of {lagText(ofTopic)}. A consumer that returns to
        the topic starts as if it were new. No member may subscribe to the topic.
      </p>
    </FormDialog>
  );
}

function GroupActions({ name, group }: { name: string; group: DescribeGroupReply }) {
  const remove = async () => {
    await change('GroupService/DeleteGroup', { group: name });
    navigate(['groups']);
    return `Deleted the group ${name}.`;
  };
  const offsets = group.partitions.filter(({ committed }) => Number(committed?.offset) >= 0).length;
  const topics = [...new Set(group.partitions.map(topicOf))].filter(Boolean).sort();
  return (
    <>
      <Action label="Delete" danger title={`Delete ${name}?`} submit="Delete group" run={remove}>
        <p>This deletes the group with {plural(offsets, 'committed offset')}. Its consumers then start as if they were new. The group must have no members.</p>
      </Action>
      {topics.length > 0 && (
        <DialogButton label="Give up a topic" look="danger">
          {(close) => <DeleteOffsetsDialog name={name} group={group} topics={topics} onClose={close} />}
        </DialogButton>
      )}
      {topics.length > 0 && (
        <DialogButton label="Reset offsets" look="primary">
          {(close) => <ResetDialog group={name} topics={topics} onClose={close} />}
        </DialogButton>
      )}
    </>
  );
}

export function GroupPage({ name }: { name: string }) {
  const polled = usePoll(() => describeGroup(name), 2000);
  const summary = polled.data?.group;
  return (
    <Page title={name} parent="groups" badge={summary && <><State group={summary} />{summary.type === 'share' && <Badge tone="neutral">share group</Badge>}</>}
      actions={polled.data && <GroupActions name={name} group={polled.data} />}>
      <Loaded polled={polled}>
        {(group) => (
          <>
            <HoldingTransactions partitions={group.partitions} />
            <Stats items={[['Lag in records', lagText(group)], ['Longest lag in time', `${lagIsKnown(group) ? '' : 'at least '}${duration(longestLagMs(group))}`],
              ['Members', count(group.members.length)], ['Partitions', count(group.partitions.length)]]} />
            <div className="columns">
              <LiveChart title="Lag in records" lines={[['All partitions', `lag ${name}`]]} show={compact} top={10} />
              <LiveChart title="Lag in time" lines={[['Longest', `lag-time ${name}`]]} show={duration} top={1000} />
            </div>
            <Card title="Members">
              <Table label="members" rows={group.members} columns={MEMBER_COLUMNS} rowKey={(member) => member.member}
                empty={<Empty title="No members">Start a consumer to work off the lag. Until then, you can reset the offsets.</Empty>} />
            </Card>
            <Card title="Partitions">
              <Table label="partitions" rows={group.partitions} columns={summary?.type === 'share' ? SHARE_PARTITION_COLUMNS : PARTITION_COLUMNS} sortedBy="Topic"
                rowKey={(row) => `${row.committed?.topicId}/${row.committed?.partition}`}
                searchText={(row) => `${topicOf(row)}/${row.committed?.partition} ${row.member}`}
                empty={<Empty title="No partitions">They appear when a member is assigned some, or commits an offset.</Empty>} />
            </Card>
          </>
        )}
      </Loaded>
      <Events subject={{ kind: 'group', name }} />
    </Page>
  );
}
