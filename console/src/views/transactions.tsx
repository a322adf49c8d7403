// Transactions: those that are open, and the readers that one of them holds back.
import { useState } from 'react';
import type { DescribeTransactionReply, EndedTransaction, PartitionStatus, TransactionSummary } from 'wire';
import { ApiError, change, read } from '../api';
import { describeLeaders, listGroups, listTransactions } from '../cluster';
import { count, duration, enumText, plural, time } from '../format';
import { usePoll } from '../poll';
import { Action, Checkbox } from '../ui/dialog';
import { Badge, Card, Empty, Failure, Loaded, NameLink, NoneListed, Notice, Page, SilentBrokers, Stats } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';

const MOST_GROUPS_CHECKED = 200;
const REMEMBERED_OUTCOMES = 8;

const isOpen = (transaction: TransactionSummary) => transaction.state !== 'TRANSACTION_STATE_EMPTY';
const ageMs = (transaction: TransactionSummary) => (transaction.begunMs === '0' ? undefined : Math.max(0, Date.now() - Number(transaction.begunMs)));

function State({ transaction }: { transaction: TransactionSummary }) {
  return isOpen(transaction) ? <Badge tone="warning">{enumText(transaction.state)}</Badge> : <Badge>idle</Badge>;
}

/** Fails with its outcome if the transaction has ended. Its producer may have begun another one since. */
async function requireOngoing({ transactionalId, producerId, producerEpoch, begunMs }: TransactionSummary) {
  const { transaction: now, ended } = await read('TransactionService/DescribeTransaction', { transactionalId });
  const isSame = (other: EndedTransaction | TransactionSummary) => other.producerId === producerId && other.producerEpoch === producerEpoch;
  if (now?.state === 'TRANSACTION_STATE_ONGOING' && isSame(now) && now.begunMs === begunMs) return;
  // The transactions of an older Kafka client share an epoch, so the first to end is certain only if it is among those remembered.
  const later = ended.filter((each) => isSame(each) && Number(each.endedMs) >= Number(begunMs));
  const end = later.length < REMEMBERED_OUTCOMES ? later[0] : undefined;
  const outcome = end ? `was ${end.committed ? 'committed' : 'aborted'} by ${end.by}` : 'has ended';
  throw new ApiError(`The transaction ${outcome} meanwhile.`, '', { advice: end?.committed ? 'Nothing was aborted, and its records stay.' : 'Nothing was changed.' });
}

function Abort({ transaction, small }: { transaction: TransactionSummary; small?: boolean }) {
  const id = transaction.transactionalId;
  const run = async () => {
    await requireOngoing(transaction);
    try {
      await change('TransactionService/AbortTransaction', { transactionalId: id });
    } catch (thrown) {
      if (ApiError.from(thrown).reason === 'UNKNOWN_TRANSACTION') await requireOngoing(transaction);
      throw thrown;
    }
    return `Aborted the transaction of ${id}.`;
  };
  return (
    <Action label="Abort" look={small ? 'small' : undefined} danger title={`Abort the transaction of ${id}?`} submit="Abort transaction" run={run}>
      <p>This discards the records and offsets of the transaction that began at {time(transaction.begunMs)}. Its producer gets an error, and readers of committed records move on.</p>
    </Action>
  );
}

const LIST_COLUMNS: Column<TransactionSummary>[] = [
  { title: 'Transactional id', cell: (row) => <NameLink section="transactions" name={row.transactionalId} />, sort: (row) => row.transactionalId },
  { title: 'State', cell: (row) => <State transaction={row} />, sort: (row) => row.state },
  numberColumn('Open for', ageMs, duration),
  numberColumn('Timeout', (row) => row.timeoutMs, duration),
  numberColumn('Partitions', (row) => row.partitions),
  { title: 'Actions', kind: 'actions', cell: (row) => row.state === 'TRANSACTION_STATE_ONGOING' && <Abort transaction={row} small /> },
];

export function TransactionsPage() {
  const transactions = usePoll(listTransactions);
  const [idle, setIdle] = useState(false);
  return (
    <Page title="Transactions">
      <Loaded polled={transactions}>
        {({ items, silent }) => (
          <>
            <SilentBrokers nodes={silent} what="its transactions" />
            <Card>
              <Table label="transactions" rows={items.filter((row) => idle || isOpen(row))} columns={LIST_COLUMNS} sortedBy="Transactional id"
                rowKey={(row) => row.transactionalId} searchText={(row) => row.transactionalId}
                tools={<Checkbox label="Show idle producers" checked={idle} onChange={(event) => setIdle(event.target.checked)} />}
                empty={(
                  <NoneListed what="transactions" silent={silent}>
                    <Empty title="No transaction is open">No reader is held back. If a group still lags, look at <a href="#/groups">its members</a>.</Empty>
                  </NoneListed>
                )} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

interface Written {
  topic: string;
  partition: number;
  status?: PartitionStatus;
  /** This transaction is the oldest open one of the partition. */
  holds: boolean;
}

async function findWritten({ topics, transaction }: DescribeTransactionReply): Promise<Written[]> {
  const written: Written[] = [];
  for (const { topic, partitions } of topics.filter((each) => each.topic && !each.topic.startsWith('@'))) {
    const leaders = await describeLeaders(topic);
    for (const partition of partitions) {
      const status = leaders.get(partition);
      written.push({ topic, partition, status, holds: status?.holdingProducerId === transaction?.producerId });
    }
  }
  return written;
}

interface WaitingGroup {
  name: string;
  /** Counts of partitions. */
  reading: number;
  pending: number;
}

/** The groups that read a partition of the transaction, or have an offset in it. */
async function findWaitingGroups(id: string, written: Written[]) {
  const keys = new Set(written.map(({ topic, partition }) => `${topic}/${partition}`));
  const { items, silent } = await listGroups();
  const waiting: WaitingGroup[] = [];
  let complete = silent.length === 0 && items.length <= MOST_GROUPS_CHECKED;
  for (const { group } of items.slice(0, MOST_GROUPS_CHECKED)) {
    const described = await read('GroupService/DescribeGroup', { group }).catch(() => void (complete = false));
    const partitions = described?.partitions ?? [];
    const reading = partitions.filter(({ committed }) => keys.has(`${committed?.topic}/${committed?.partition}`)).length;
    const pending = partitions.filter((partition) => partition.pending?.transactionalId === id).length;
    if (reading + pending > 0) waiting.push({ name: group, reading, pending });
  }
  return { waiting, complete };
}

const WRITTEN_COLUMNS: Column<Written>[] = [
  { title: 'Topic', cell: (row) => <NameLink section="topics" name={row.topic} /> },
  numberColumn('Partition', (row) => row.partition),
  numberColumn('Last stable offset', (row) => row.status?.lastStableOffset),
  numberColumn('High watermark', (row) => row.status?.highWatermark),
  { title: 'Effect', cell: ({ status, holds }) => {
    if (!status) return <span className="muted">Its leader did not answer.</span>;
    if (!holds) return <span className="muted">{status.holdingProducerId ? 'An older transaction holds it back.' : 'Nothing is held back.'}</span>;
    return <Badge tone="warning">holds back {plural(Number(status.highWatermark) - Number(status.lastStableOffset), 'record')}</Badge>;
  } },
];

const WAITING_COLUMNS: Column<WaitingGroup>[] = [
  { title: 'Group', cell: (row) => <NameLink section="groups" name={row.name} /> },
  numberColumn('Partitions that it reads', (row) => row.reading),
  numberColumn('Offsets that wait for the commit', (row) => row.pending),
];

function HeldBack({ id, described }: { id: string; described: DescribeTransactionReply }) {
  const { data, error } = usePoll(async () => {
    const written = await findWritten(described);
    return { written, ...(await findWaitingGroups(id, written)) };
  }, 5000);
  if (!data) return error ? <Failure error={error} /> : <p className="loading">Loading…</p>;
  return (
    <>
      {error && <Failure error={error} />}
      <Card title="Partitions that it has written">
        <Table label="partitions" rows={data.written} columns={WRITTEN_COLUMNS} rowKey={(row) => `${row.topic}/${row.partition}`}
          empty={<Empty title="No records">The transaction holds no partition back.</Empty>} />
      </Card>
      <Card title="Groups that it holds back, if they read committed records">
        {!data.complete && <Notice tone="warning">Not every group was checked. The console asks at most {MOST_GROUPS_CHECKED}, and a broker may be down.</Notice>}
        <Table label="groups" rows={data.waiting} columns={WAITING_COLUMNS} rowKey={(row) => row.name}
          empty={<Empty title="No group was found that reads these partitions">Consumers without a group may still be waiting.</Empty>} />
      </Card>
    </>
  );
}

const ENDED_COLUMNS: Column<EndedTransaction>[] = [
  { title: 'Ended', cell: (row) => time(row.endedMs) },
  { title: 'Outcome', cell: (row) => (row.committed ? <Badge tone="good">committed</Badge> : <Badge tone="critical">aborted</Badge>) },
  { title: 'By', cell: (row) => row.by },
  numberColumn('Epoch', (row) => row.producerEpoch),
];

export function TransactionPage({ id }: { id: string }) {
  const polled = usePoll(() => read('TransactionService/DescribeTransaction', { transactionalId: id }));
  const transaction = polled.data?.transaction;
  const age = transaction && ageMs(transaction);
  return (
    <Page title={id} parent="transactions" badge={transaction && <State transaction={transaction} />}
      actions={transaction?.state === 'TRANSACTION_STATE_ONGOING' && <Abort transaction={transaction} />}>
      <Loaded polled={polled}>
        {(described) => transaction && (
          <>
            <Stats items={[['Open for', age === undefined ? '–' : duration(age)], ['Timeout', duration(transaction.timeoutMs)],
              ['Partitions', count(transaction.partitions)], ['Producer id and epoch', `${transaction.producerId} / ${transaction.producerEpoch}`]]} />
            {isOpen(transaction) && <HeldBack id={id} described={described} />}
            <Card title="Recent transactions">
              <Table label="transactions" rows={[...described.ended].reverse()} columns={ENDED_COLUMNS} rowKey={(row) => `${row.producerId}/${row.producerEpoch}`}
                empty={<Empty title="None has ended yet">The last eight appear here with their outcome.</Empty>} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
