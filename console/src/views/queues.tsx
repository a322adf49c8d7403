// The list of queues.
import type { Queue } from 'wire';
import { allPages, change, read } from '../api';
import { duration, perSecond, visible } from '../format';
import { usePoll } from '../poll';
import { parseTable } from '../ui/queue_values';
import { navigate } from '../route';
import { Action, Checkbox, Fields, Input } from '../ui/dialog';
import { Card, Empty, Loaded, NameLink } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { Badges, MessagingPage, TableField } from './messaging';

export const traitsOf = (queue: Queue) => [queue.exclusive && 'exclusive', queue.autoDelete && 'auto-delete',
  (queue.arguments['x-dead-letter-exchange'] ?? queue.effectivePolicy['dead-letter-exchange']) && 'sends dead letters',
  Number(queue.statistics?.refusedDeadLetters) > 0 && 'keeps dead letters',
  queue.arguments['x-max-priority'] && 'priorities', queue.policy && `policy ${visible(queue.policy)}`];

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

function CreateQueue({ host }: { host: string }) {
  const create = async (fields: Fields) => {
    const name = fields('name');
    const { created } = await change('QueueService/CreateQueue', {
      virtualHost: host, queue: name, arguments: parseTable(fields('arguments')),
      transient: fields('transient') !== '', autoDelete: fields('auto') !== '',
    });
    navigate(['queues', name]);
    return created ? `Created the queue ${name}.` : `The queue ${name} already exists with these settings.`;
  };
  return (
    <Action label="Create queue" look="primary" title="Create a queue" submit="Create" run={create}>
      <Input label="Name" name="name" required maxLength={255} />
      <TableField label="Arguments" name="arguments" placeholder="x-message-ttl=60000" />
      <Checkbox label="Transient, for clients that declare it with durable=false" name="transient" />
      <Checkbox label="Delete it when its last consumer has gone" name="auto" />
    </Action>
  );
}

export function QueuesPage({ host }: { host: string }) {
  const queues = usePoll(async () =>
    (await allPages((pageToken) => read('QueueService/ListQueues', { virtualHost: host, pageToken, withDelayQueues: true })))
      .flatMap((page) => page.queues));
  return (
    <MessagingPage section="queues" host={host} actions={<CreateQueue host={host} />}>
      <Loaded polled={queues}>
        {(rows) => (
          <Card>
            <Table label="queues" rows={rows} columns={COLUMNS} rowKey={(queue) => queue.name} searchText={(queue) => queue.name} sortedBy="Name"
              empty={<Empty title="No queues yet" command={host === '/' ? 'varve queue create jobs' : undefined}>Choose Create queue, or declare one with an AMQP client.</Empty>} />
          </Card>
        )}
      </Loaded>
    </MessagingPage>
  );
}
