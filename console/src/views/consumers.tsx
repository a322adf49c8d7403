// Who consumes queues, and who holds their unacknowledged messages.
import type { QueueConsumer } from 'wire';
import { allPages, read } from '../api';
import { duration, visible } from '../format';
import { usePoll } from '../poll';
import { href } from '../route';
import { Card, Clipped, Empty, Loaded, NameLink, NoneListed, Notice } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { Badges, MessagingPage } from './messaging';

function Consumer({ row }: { row: QueueConsumer }) {
  if (!row.tag) return <span className="muted" title="It has fetched these messages, or has cancelled its consumer.">Not subscribed</span>;
  return <span className="name">{visible(row.tag)}</span>;
}

const traits = (row: QueueConsumer) => [row.protocol, row.tag && !row.active && 'standby', row.exclusive && 'exclusive',
  !row.acknowledges && 'no acknowledgements', row.priority !== 0 && `priority ${row.priority}`];

function Address({ row }: { row: QueueConsumer }) {
  return row.connection === '0' ? <>{row.address}</> : <a href={href(['clients'], { q: `${row.node}-${row.connection}` })}>{row.address}</a>;
}

const QUEUE: Column<QueueConsumer> = { title: 'Queue', cell: (row) => <NameLink section="queues" name={row.queue} />, sort: (row) => row.queue };
const COLUMNS: Column<QueueConsumer>[] = [
  { title: 'Consumer', cell: (row) => <><Consumer row={row} /> <Badges labels={traits(row)} /></>, sort: (row) => row.tag },
  { title: 'Client', cell: (row) => <div className="key"><Clipped text={row.clientName} /></div>, sort: (row) => row.clientName },
  { title: 'User', cell: (row) => <div className="key"><Clipped text={row.user} /></div>, sort: (row) => row.user },
  { title: 'Address', kind: 'address', cell: (row) => <Address row={row} />, sort: (row) => row.address },
  numberColumn('Broker', (row) => row.node),
  numberColumn('Prefetch', (row) => row.prefetch || undefined),
  numberColumn('Holds', (row) => row.unacknowledged),
  numberColumn('Held for', (row) => (row.unacknowledged === '0' ? undefined : row.oldestHeldMs), duration),
];

/** Without `queue`, those of every queue. */
export function Consumers({ host, queue }: { host: string; queue?: string }) {
  const polled = usePoll(async () => {
    const pages = await allPages((pageToken) => read('QueueAdminService/ListConsumers', { virtualHost: host, queue, pageToken }));
    return {
      rows: pages.flatMap((page) => page.consumers).map((consumer, place) => ({ ...consumer, place })),
      silent: [...new Set(pages.flatMap((page) => page.unreachableNodes))],
    };
  });
  return (
    <Card title={queue && 'Consumers'}>
      <Loaded polled={polled}>
        {({ rows, silent }) => (
          <>
            {silent.length > 0 && <Notice tone="warning">Node {silent.join(', ')} did not answer, so the consumers there are missing.</Notice>}
            <Table<QueueConsumer & { place: number }> label="consumers" rows={rows} columns={queue ? COLUMNS : [QUEUE, ...COLUMNS]} rowKey={(row) => row.place}
              sortedBy={queue ? undefined : 'Queue'}
              searchText={queue ? undefined : (row) => [row.queue, row.tag, row.clientName, row.user, row.address].join(' ')}
              empty={(
                <NoneListed what="consumers" silent={silent}>
                  <Empty title="No consumers">Workers appear here while they subscribe to a queue or hold its messages.</Empty>
                </NoneListed>
              )} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function ConsumersPage({ host }: { host: string }) {
  return <MessagingPage section="consumers" host={host}><Consumers host={host} /></MessagingPage>;
}
