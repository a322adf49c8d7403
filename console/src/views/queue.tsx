// One queue with its depth, rates, consumers, bindings and actions.
import type { ReactNode } from 'react';
import type { DescribeQueueReply, Queue } from 'wire';
import { ApiError, change, read } from '../api';
import { compact, count, duration, perSecond, plural, size, sum, visible } from '../format';
import { addPoint } from '../history';
import { usePoll } from '../poll';
import { href, navigate } from '../route';
import { LiveChart } from '../ui/chart';
import { Action, Checkbox, Fields, Input } from '../ui/dialog';
import { Card, Empty, Facts, Loaded, NameLink, Notice, Page, Stats } from '../ui/layout';
import { BindAction, BindingTable } from './bindings';
import { Consumers } from './consumers';
import { Events } from './events';
import { Badges, hostLabel, InHost, tableFacts, TableText } from './messaging';
import { PublishAction } from './publish';
import { keptFields, Peek } from './queue_messages';
import { oldest, traitsOf } from './queues';

const NAMED_DEPENDENTS = 10;
const DEPTHS = [['Ready', 'ready'], ['Unacknowledged', 'unacknowledged'], ['Delayed', 'delayed']] as const;
const RATES = [['Published', 'published'], ['Delivered', 'delivered'], ['Acknowledged', 'acknowledged'], ['Redelivered', 'redelivered']] as const;

/** The default exchange routes dead letters to the queue that has their routing key as its name. */
function deadLetterQueueOf({ arguments: settings, effectivePolicy: policy }: Queue): string | undefined {
  const setting = (name: string) => (settings[`x-${name}`] ?? policy[name])?.text;
  return setting('dead-letter-exchange') === '' ? setting('dead-letter-routing-key') : undefined;
}

/** Warns of the queues whose dead letters go to this one. */
function Dependents({ host, name }: { host: string; name: string }) {
  const { data, error } = usePoll(() => read('QueueAdminService/ListDeadLetterSources', { virtualHost: host, queue: name }), 60_000);
  const names = data?.queues.slice(0, NAMED_DEPENDENTS).map(visible).join(', ');
  const more = Math.max(0, (data?.queues.length ?? 0) - NAMED_DEPENDENTS) + Number(data?.unlisted ?? 0);
  const sources = [names, more > 0 && plural(more, 'other queue')].filter(Boolean).join(' and ');
  return (
    <>
      {sources && <Notice tone="warning">It is the dead-letter queue of {sources}, whose dead letters will lose this target.</Notice>}
      {(error || data?.incomplete) && <Notice tone="warning">Some queues could not be asked whether their dead letters go here.</Notice>}
    </>
  );
}

function QueueActions({ host, queue }: { host: string; queue: Queue }) {
  const { name, statistics } = queue;
  const named = { virtualHost: host, queue: name };
  const waiting = plural(Number(statistics?.ready) + Number(statistics?.delayed), 'message');
  const held = plural(sum([statistics?.ready, statistics?.delayed, statistics?.unacknowledged, statistics?.deadLetters], (each) => each ?? 0), 'message');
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
    if (!firstSkip) return `Moved ${plural(moved, 'message')}.`;
    throw new ApiError(`At least ${plural(skipped, 'message')} stayed, and ${count(moved)} moved: ${firstSkip.message}`);
  };
  return (
    <>
      <Action label="Delete" danger title={`Delete ${name}?`} submit="Delete queue" confirmation={name} run={remove}>
        <p>This deletes the queue <InHost name={name} host={host} /> with {held} and its bindings, and cancels its consumers. It cannot be undone.</p>
        <Dependents host={host} name={name} />
      </Action>
      <Action label="Purge" danger title={`Purge ${name}?`} submit="Purge queue" run={purge}>
        <p>This deletes the ready and delayed messages of <InHost name={name} host={host} />, {waiting} at the last count. Unacknowledged ones stay. It cannot be undone.</p>
        {keptChoice}
      </Action>
      <Action label="Redrive dead letters" title={`Redrive the dead letters in ${name}`} submit="Redrive" run={redrive}>
        <p>This moves the ready messages of <InHost name={name} host={host} /> back, as far as their target has room, and consumers get them again.</p>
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
  const deadLetterQueue = deadLetterQueueOf(queue);
  const facts: [string, ReactNode][] = [
    ['Leader', `Node ${leader}`],
    ['Size of ready messages', size(statistics?.readyBytes ?? 0)],
    ['Consumers idle for', duration(statistics?.idleMs ?? 0)],
    ['Published', count(statistics?.published ?? 0)],
    ['Acknowledged', count(statistics?.acknowledged ?? 0)],
    ['Redelivered', count(statistics?.redelivered ?? 0)],
    ['Dead-lettered', count(statistics?.deadLettered ?? 0)],
    ['Waiting dead letters', count(statistics?.deadLetters ?? 0)],
    ['Dropped', count(statistics?.dropped ?? 0)],
    ['Defaults', queue.safeDefaults ? 'Safe' : 'RabbitMQ’s'],
    ...tableFacts(settings),
  ];
  if (statistics?.deadLetterRefusal) facts.push(['Dead letters are kept because', visible(statistics.deadLetterRefusal)]);
  if (queue.type) facts.unshift(['Type', queue.type]);
  if (deadLetterQueue) facts.push(['Dead-letter queue', <NameLink section="queues" name={deadLetterQueue} />]);
  const link = (name: string) => <a className="name" href={href(['policies'], { q: name })}>{visible(name)}</a>;
  if (queue.policy) facts.push(['Policy', link(queue.policy)]);
  if (queue.operatorPolicy) facts.push(['Operator policy', link(queue.operatorPolicy)]);
  if (queue.policy || queue.operatorPolicy) {
    facts.push([queue.policy && queue.operatorPolicy ? 'Both policies combined' : 'Its definition', <TableText fields={policy} />]);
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
      <Events subject={{ kind: 'queue', name, virtualHost: host }} />
    </Page>
  );
}
