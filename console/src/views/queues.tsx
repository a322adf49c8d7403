// The list of queues.
import type { Queue } from 'wire';
import { allPages, read } from '../api';
import { duration, perSecond, visible } from '../format';
import { usePoll } from '../poll';
import { Card, Empty, Loaded, NameLink, NoneListed } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { CreateQueue } from './create_queue';
import { Badges, MessagingPage } from './messaging';

export const traitsOf = (queue: Queue) => [queue.exclusive && 'exclusive', queue.autoDelete && 'auto-delete',
  (queue.arguments['x-dead-letter-exchange'] ?? queue.effectivePolicy['dead-letter-exchange']) && 'sends dead letters',
  Number(queue.statistics?.refusedDeadLetters) > 0 && 'keeps dead letters',
  queue.arguments['x-max-priority'] && 'priorities', queue.policy && `policy ${visible(queue.policy)}`,
  queue.operatorPolicy && `operator policy ${visible(queue.operatorPolicy)}`];

export const oldest = (queue: Queue) => (queue.statistics?.ready === '0' ? undefined : queue.statistics?.oldestAgeMs);

const COLUMNS: Column<Queue>[] = [
  { title: 'Name', cell: (queue) => <><NameLink section="queues" name={queue.name} /> <Badges labels={traitsOf(queue)} /></>, sort: (queue) => queue.name },
  numberColumn('Ready', (queue) => queue.statistics?.ready),
  numberColumn('Unacknowledged', (queue) => queue.statistics?.unacknowledged),
  numberColumn('Delayed', (queue) => queue.statistics?.delayed),
  numberColumn('Consumers', (queue) => queue.statistics?.consumers),
  numberColumn('Published', (queue) => queue.statistics?.rates?.published, perSecond),
  numberColumn('Acknowledged', (queue) => queue.statistics?.rates?.acknowledged, perSecond),
  numberColumn('Oldest message', oldest, duration),
];

async function listQueues(host: string): Promise<Queue[]> {
  const pages = await allPages((pageToken) => read('QueueService/ListQueues', { virtualHost: host, pageToken, withDelayQueues: true }));
  return pages.flatMap((page) => page.queues);
}

export function QueuesPage({ host }: { host: string }) {
  const queues = usePoll(() => listQueues(host));
  return (
    <MessagingPage section="queues" host={host} actions={<CreateQueue host={host} />}>
      <Loaded polled={queues}>
        {(rows) => (
          <Card>
            <Table label="queues" rows={rows} columns={COLUMNS} rowKey={(queue) => queue.name} searchText={(queue) => queue.name} sortedBy="Name"
              empty={(
                <NoneListed what="queues">
                  <Empty title="No queues yet" command={host === '/' ? 'varve queue create jobs' : undefined}>Choose Create queue, or declare one with an AMQP client.</Empty>
                </NoneListed>
              )} />
          </Card>
        )}
      </Loaded>
    </MessagingPage>
  );
}
