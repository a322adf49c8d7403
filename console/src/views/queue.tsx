// One queue with its depth, rates, consumers, bindings and actions.
import type { ReactNode } from 'react';
import type { DescribeQueueReply, Queue } from 'wire';
import { change, read } from '../api';
import { compact, count, duration, perSecond, plural, size, visible } from '../format';
import { addPoint } from '../history';
import { usePoll } from '../poll';
import { href, navigate } from '../route';
import { LiveChart } from '../ui/chart';
import { Action, Checkbox, Fields, Input } from '../ui/dialog';
import { Card, Empty, Facts, Loaded, NameLink, Page, Stats } from '../ui/layout';
import { BindAction, BindingTable } from './bindings';
import { Consumers } from './consumers';
import { Events } from './events';
import { Badges, hostLabel, tableFacts, TableText } from './messaging';
import { PublishAction } from './publish';
import { keptFields, Peek } from './queue_messages';
import { oldest, traitsOf } from './queues';

const DEPTHS = [['Ready', 'ready'], ['Unacknowledged', 'unacknowledged'], ['Delayed', 'delayed']] as const;
const RATES = [['Published', 'published'], ['Delivered', 'delivered'], ['Acknowledged', 'acknowledged'], ['Redelivered', 'redelivered']] as const;

function QueueActions({ host, queue }: { host: string; queue: Queue }) {
  const { name, statistics } = queue;
  const named = { virtualHost: host, queue: name };
  const waiting = plural(Number(statistics?.ready) + Number(statistics?.delayed), 'message');
  const remove = async () => {
    const { messages } = await change('QueueService/DeleteQueue', named);
    navigate(['queues']);
    return `Deleted the queue ${name} with ${plural(messages, 'message')}.`;
  };
  const kept = Number(statistics?.refusedDeadLetters);
  const keptChoice = kept > 0 && <Checkbox label={`Take the ${plural(kept, 'dead letter')} that this queue keeps instead`} name="kept" />;
  const chosen = (fields: Fields) => ({ ...named, ...keptFields(fields('kept') !== '') });
  const purge = async (fields: Fields) => `Purged ${plural((await change('QueueService/PurgeQueue', chosen(fields))).messages, 'message')}.`;
  const redrive = async (fields: Fields) => {
    const { moved, skipped, firstSkip } =
      await change('QueueService/Redrive', { ...chosen(fields), target: fields('target'), maxMessages: fields('most') || '0' });
    return `Moved ${plural(moved, 'message')}.${firstSkip ? ` At least ${count(skipped)} stayed: ${firstSkip.message}` : ''}`;
  };
  return (
    <>
      <Action label="Delete" danger title={`Delete ${name}?`} submit="Delete queue" confirmation={name} run={remove}>
        <p>This deletes the queue with its messages and bindings, and cancels its consumers. It cannot be undone.</p>
      </Action>
      <Action label="Purge" danger title={`Purge ${name}?`} submit="Purge queue" run={purge}>
        <p>This deletes the ready and delayed messages, {waiting} at the moment. Unacknowledged ones stay. It cannot be undone.</p>
        {keptChoice}
      </Action>
      <Action label="Redrive dead letters" title={`Redrive the dead letters in ${name}`} submit="Redrive" run={redrive}>
        <p>This moves the ready messages of this queue back, as far as their target has room, and consumers get them again.</p>
        {keptChoice}
        <Input label="To the queue" name="target" placeholder="The one in which each message died" />
        <Input label="At most" name="most" type="number" min={1} placeholder="All messages" />
      </Action>
      <PublishAction host={host} queue={name} />
    </>
  );
}

function Details({ queue, leader }: { queue: Queue; leader: number }) {
  const { arguments: settings, effectivePolicy: policy, statistics } = queue;
  const setting = (name: string) => (settings[`x-${name}`] ?? policy[name])?.text;
  // The default exchange routes to the queue that has the routing key as its name.
  const deadLetterQueue = setting('dead-letter-exchange') === '' ? setting('dead-letter-routing-key') : undefined;
  const facts: [string, ReactNode][] = [
    ['Leader', `Node ${leader}`],
    ['Size of ready messages', size(statistics?.readyBytes ?? 0)],
    ['Consumers idle for', duration(statistics?.idleMs ?? 0)],
    ['Published', count(statistics?.published ?? 0)],
    ['Acknowledged', count(statistics?.acknowledged ?? 0)],
    ['Redelivered', count(statistics?.redelivered ?? 0)],
    ['Dead-lettered', <>{count(statistics?.deadLettered ?? 0)} {deadLetterQueue && <>to <NameLink section="queues" name={deadLetterQueue} /></>}</>],
    ['Waiting dead letters', count(statistics?.deadLetters ?? 0)],
    ['Dropped', count(statistics?.dropped ?? 0)],
    ['Defaults', queue.safeDefaults ? 'Safe' : 'RabbitMQ’s'],
    ...tableFacts(settings),
  ];
  if (statistics?.deadLetterRefusal) facts.push(['Dead letters are kept because', visible(statistics.deadLetterRefusal)]);
  if (queue.type) facts.unshift(['Type', queue.type]);
  if (queue.operatorPolicy) {
    facts.push(['Operator policy', <><span className="name">{visible(queue.operatorPolicy)}</span> {!queue.policy && <TableText fields={policy} />}</>]);
  }
  if (queue.policy) {
    facts.push(['Policy', <><a className="name" href={href(['policies'], { q: queue.policy })}>{visible(queue.policy)}</a> <TableText fields={policy} /></>]);
  }
  return <Card title="Details"><Facts items={facts} /></Card>;
}

function Bindings({ host, name, described }: { host: string; name: string; described: DescribeQueueReply }) {
  const rows = described.bindings.map(({ exchange, ...rest }) => ({ ...rest, virtualHost: host, source: exchange, destination: name, toExchange: false }));
  const all = Number(described.bindingCount);
  return (
    <Card title={all > rows.length ? `The first ${count(rows.length)} of ${count(all)} bindings` : 'Bindings'} actions={<BindAction host={host} queue={name} />}>
      <BindingTable label="bindings" rows={rows} end="source"
        empty={<Empty title="No bindings">Messages reach this queue by its name. Choose Bind to get those of an exchange too.</Empty>} />
    </Card>
  );
}

export function QueuePage({ host, name }: { host: string; name: string }) {
  const series = (measure: string) => JSON.stringify([host, name, measure]);
  const polled = usePoll(async () => {
    const described = await read('QueueService/DescribeQueue', { virtualHost: host, queue: name });
    const statistics = described.queue?.statistics;
    for (const [, depth] of DEPTHS) addPoint(series(depth), Number(statistics?.[depth]));
    for (const [, rate] of RATES) addPoint(series(rate), Number(statistics?.rates?.[rate]));
    return described;
  }, 2000);
  const queue = polled.data?.queue;
  const now = queue?.statistics;
  return (
    <Page title={name} parent="queues" badge={queue && <Badges labels={[...traitsOf(queue), hostLabel(host)]} />}
      actions={queue && <QueueActions host={host} queue={queue} />}>
      <Loaded polled={polled}>
        {(described) => queue && now && (
          <>
            <Stats items={[['Ready', count(now.ready)], ['Unacknowledged', count(now.unacknowledged)], ['Delayed', count(now.delayed)],
              ['Consumers', count(now.consumers)], ['Oldest message', oldest(queue) ? duration(now.oldestAgeMs) : '–']]} />
            <div className="columns">
              <LiveChart title="Depth" show={compact} top={10} lines={DEPTHS.map(([label, depth]) => [label, series(depth)])} />
              <LiveChart title="Rates" show={perSecond} top={1} lines={RATES.map(([label, rate]) => [label, series(rate)])} />
            </div>
            <Consumers host={host} queue={name} />
            <Peek host={host} queue={name} />
            {Number(now.refusedDeadLetters) > 0 && <Peek host={host} queue={name} kept />}
            <div className="columns">
              <Details queue={queue} leader={described.leaderNode} />
              <Bindings host={host} name={name} described={described} />
            </div>
          </>
        )}
      </Loaded>
      <Events key={host} subject={{ kind: 'queue', name, virtualHost: host }} />
    </Page>
  );
}
