// Queues: the list, and one queue with its depth, its bindings and its actions.
import type { ReactNode } from 'react';
import type { DescribeQueueReply, Queue, QueueBinding } from 'wire';
import { allPages, change, read } from '../api';
import { compact, count, duration, plural, size, visible } from '../format';
import { addPoint } from '../history';
import { usePoll } from '../poll';
import { navigate } from '../route';
import { LiveChart } from '../ui/chart';
import { Action, Fields, Input } from '../ui/dialog';
import { Badge, Card, Empty, Facts, Loaded, NameLink, Page, Stats } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { Peek, tableText, valueText } from './queue_messages';

function Traits({ queue }: { queue: Queue }) {
  const traits = [queue.exclusive && 'exclusive', queue.autoDelete && 'auto-delete',
    queue.arguments['x-dead-letter-exchange'] && 'sends dead letters', queue.arguments['x-max-priority'] && 'priorities'];
  return <span className="badges">{traits.map((trait) => trait && <Badge key={trait}>{trait}</Badge>)}</span>;
}

const oldest = (queue: Queue) => (queue.statistics?.ready === '0' ? undefined : queue.statistics?.oldestAgeMs);

const QUEUE_COLUMNS: Column<Queue>[] = [
  { title: 'Name', cell: (queue) => <><NameLink section="queues" name={queue.name} /> <Traits queue={queue} /></>, sort: (queue) => queue.name },
  numberColumn('Ready', (queue) => queue.statistics?.ready),
  numberColumn('Unacknowledged', (queue) => queue.statistics?.unacknowledged),
  numberColumn('Delayed', (queue) => queue.statistics?.delayed),
  numberColumn('Consumers', (queue) => queue.statistics?.consumers),
  numberColumn('Oldest message', oldest, duration),
];

export function QueuesPage() {
  const queues = usePoll(async () =>
    (await allPages((pageToken) => read('QueueService/ListQueues', { pageToken }))).flatMap((page) => page.queues));
  return (
    <Page title="Queues">
      <Loaded polled={queues}>
        {(rows) => (
          <Card>
            <Table label="queues" rows={rows} columns={QUEUE_COLUMNS} rowKey={(queue) => queue.name} searchText={(queue) => queue.name} sortedBy="Name"
              empty={<Empty title="No queues yet" command="varve queue create jobs">Declare one with an AMQP client, or use the command line.</Empty>} />
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

function QueueActions({ queue }: { queue: Queue }) {
  const { name, statistics } = queue;
  const waiting = plural(Number(statistics?.ready) + Number(statistics?.delayed), 'message');
  const remove = async () => {
    const { messages } = await change('QueueService/DeleteQueue', { queue: name });
    navigate(['queues']);
    return `Deleted the queue ${name} with ${plural(messages, 'message')}.`;
  };
  const purge = async () => `Purged ${plural((await change('QueueService/PurgeQueue', { queue: name })).messages, 'message')}.`;
  const redrive = async (fields: Fields) => {
    const { moved, skipped, firstSkip } =
      await change('QueueService/Redrive', { queue: name, target: fields('target'), maxMessages: fields('most') || '0' });
    return `Moved ${plural(moved, 'message')}.${firstSkip ? ` ${count(skipped)} stayed: ${firstSkip.message}` : ''}`;
  };
  return (
    <>
      <Action label="Delete" danger title={`Delete ${name}?`} submit="Delete queue" confirmation={name} run={remove}>
        <p>This deletes the queue with its messages and bindings, and cancels its consumers. It cannot be undone.</p>
      </Action>
      <Action label="Purge" danger title={`Purge ${name}?`} submit="Purge queue" run={purge}>
        <p>This deletes the ready and delayed messages, {waiting} at the moment. Unacknowledged ones stay. It cannot be undone.</p>
      </Action>
      <Action label="Redrive dead letters" title={`Redrive the dead letters in ${name}`} submit="Redrive" run={redrive}>
        <p>This moves the ready messages of this queue back, and consumers get them again.</p>
        <Input label="To the queue" name="target" placeholder="The one in which each message died" />
        <Input label="At most" name="most" type="number" min={1} placeholder="All messages" />
      </Action>
    </>
  );
}

const BINDING_COLUMNS: Column<QueueBinding>[] = [
  { title: 'Exchange', cell: (binding) => <span className="name">{visible(binding.exchange)}</span> },
  { title: 'Routing key', cell: (binding) => <code className="name">{visible(binding.routingKey)}</code> },
  { title: 'Arguments', cell: (binding) => <code className="name">{Object.keys(binding.arguments).length > 0 && tableText(binding.arguments)}</code> },
];

function Details({ queue, described }: { queue: Queue; described: DescribeQueueReply }) {
  const { arguments: settings, statistics } = queue;
  // The default exchange routes to the queue that has the routing key as its name.
  const deadLetterQueue = settings['x-dead-letter-exchange']?.text === '' ? settings['x-dead-letter-routing-key']?.text : undefined;
  const facts: [string, ReactNode][] = [
    ['Leader', `Node ${described.leaderNode}`],
    ['Size of ready messages', size(statistics?.readyBytes ?? 0)],
    ['Published', count(statistics?.published ?? 0)],
    ['Acknowledged', count(statistics?.acknowledged ?? 0)],
    ['Redelivered', count(statistics?.redelivered ?? 0)],
    ['Dead-lettered', <>{count(statistics?.deadLettered ?? 0)} {deadLetterQueue && <>to <NameLink section="queues" name={deadLetterQueue} /></>}</>],
    ['Dropped', count(statistics?.dropped ?? 0)],
    ...Object.entries(settings).sort().map(([name, value]): [string, ReactNode] => [name, <code>{valueText(value)}</code>]),
  ];
  const shown = described.bindings.length;
  return (
    <div className="columns">
      <Card title="Details"><Facts items={facts} /></Card>
      <Card title={Number(described.bindingCount) > shown ? `The first ${count(shown)} of ${count(described.bindingCount)} bindings` : 'Bindings'}>
        <Table label="bindings" rows={described.bindings} columns={BINDING_COLUMNS} rowKey={(binding) => described.bindings.indexOf(binding)}
          empty={<Empty title="No bindings">Messages reach this queue by its name. An AMQP client can bind it to an exchange.</Empty>} />
      </Card>
    </div>
  );
}

export function QueuePage({ name }: { name: string }) {
  const polled = usePoll(async () => {
    const described = await read('QueueService/DescribeQueue', { queue: name });
    for (const depth of ['ready', 'unacknowledged', 'delayed'] as const) addPoint(`${depth} ${name}`, Number(described.queue?.statistics?.[depth]));
    return described;
  }, 2000);
  const queue = polled.data?.queue;
  const now = queue?.statistics;
  return (
    <Page title={name} parent="queues" badge={queue && <Traits queue={queue} />} actions={queue && <QueueActions queue={queue} />}>
      <Loaded polled={polled}>
        {(described) => queue && now && (
          <>
            <Stats items={[['Ready', count(now.ready)], ['Unacknowledged', count(now.unacknowledged)], ['Delayed', count(now.delayed)],
              ['Consumers', count(now.consumers)], ['Oldest message', oldest(queue) ? duration(now.oldestAgeMs) : '–']]} />
            <LiveChart title="Depth" show={compact} top={10}
              lines={[['Ready', `ready ${name}`], ['Unacknowledged', `unacknowledged ${name}`], ['Delayed', `delayed ${name}`]]} />
            <Peek queue={name} />
            <Details queue={queue} described={described} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
