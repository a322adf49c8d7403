// Events: one timeline of all brokers, for the cluster or for one topic, group or queue.
import { useState } from 'react';
import type { EventField, EventSubject } from 'wire';
import { count, oneLine, preciseTime, sentence } from '../format';
import { refreshAll, usePoll } from '../poll';
import { currentParameter, href, rememberParameters } from '../route';
import { EventFilter, readTimeline, Timeline, TimelineEvent } from '../timeline';
import { Badge, Card, Empty, Loaded, Notice, Page } from '../ui/layout';
import { Column, Table } from '../ui/table';

type Choices = [value: string, label: string][];

const SECTIONS: Record<string, string> = { topic: 'topics', group: 'groups', queue: 'queues', transactional_id: 'transactions' };
const PERIODS: Choices = [['', 'All'], ['15', '15 minutes'], ['60', '1 hour'], ['1440', '24 hours']];
const LEVELS: Choices = [['', 'Info'], ['warn', 'Warning'], ['error', 'Error'], ['debug', 'Debug']];
const LIMITS: Choices = [['', '200'], ['2000', '2,000']];
const DEFAULT_LIMIT = 200;
const SUBJECTS_SHOWN = 3;

function subjectText({ kind, name, partition, virtualHost }: EventSubject): string {
  if (partition !== undefined) return `${name}/${partition}`;
  return `${kind.replace('_', ' ')} ${name}${virtualHost && virtualHost !== '/' ? ` in ${virtualHost}` : ''}`;
}

function Subject({ subject }: { subject: EventSubject }) {
  const { kind, name } = subject;
  const section = SECTIONS[kind];
  const text = oneLine(subjectText(subject));
  if (!section || (kind === 'topic' && name.startsWith('@'))) return <span className="name">{text}</span>;
  const path = kind === 'topic' ? [section, name, 'events'] : [section, name];
  return <a className="name" href={href(path, { vhost: subject.virtualHost })}>{text}</a>;
}

function Fields({ fields }: { fields: EventField[] }) {
  return <>{fields.map(({ name, value }, i) => value && <code key={i} className="name">{name}=<b>{oneLine(value)}</b></code>)}</>;
}

function Occurrences({ event }: { event: TimelineEvent }) {
  const unlisted = Number(event.count) - event.occurrences.length;
  return (
    <details>
      <summary>{count(event.count)} in all</summary>
      {event.occurrences.map(({ timeMs, subject, details }, i) => (
        <div key={i} className="event-line">
          <span>{preciseTime(timeMs).slice(11)}</span>{subject && <Subject subject={subject} />}<Fields fields={details} />
        </div>
      ))}
      {unlisted > 0 && <div>and {count(unlisted)} more, until {preciseTime(event.lastTimeMs)}</div>}
    </details>
  );
}

function Description({ event }: { event: TimelineEvent }) {
  const { level, occurrences } = event;
  const subjects = new Map(occurrences.flatMap(({ subject }) => (subject ? [[subjectText(subject), subject] as const] : [])));
  const merged = occurrences.length > 1;
  return (
    <>
      <div className="event-line">
        {level === 'warn' && <Badge tone="warning">warning</Badge>}
        {level === 'error' && <Badge tone="critical">error</Badge>}
        <span className="name"><b>{oneLine(sentence(event.message))}</b>{event.reason && `: ${oneLine(event.reason)}`}</span>
      </div>
      <div className="event-line muted">
        {[...subjects].slice(0, SUBJECTS_SHOWN).map(([text, subject]) => <Subject key={text} subject={subject} />)}
        <Fields fields={merged ? event.fields : [...event.fields, ...occurrences.flatMap(({ details }) => details)]} />
        {merged && <Occurrences event={event} />}
      </div>
    </>
  );
}

function Time({ ms }: { ms: string }) {
  const [day, clock] = preciseTime(ms).split(' ');
  return <>{clock} <small className="muted">{day}</small></>;
}

const COLUMNS: Column<TimelineEvent>[] = [
  { title: 'Time', cell: (event) => <Time ms={event.timeMs} /> },
  { title: 'Recorded by', cell: (event) => `broker ${event.node}` },
  { title: 'What happened, and why', kind: 'wide', cell: (event) => <Description event={event} /> },
  { title: 'Event', cell: (event) => <code className="muted">{event.name}</code> },
];

function searchText(event: TimelineEvent): string {
  const fields = [...event.fields, ...event.occurrences.flatMap(({ details }) => details)];
  return [event.name, event.message, event.reason, ...fields.map(({ name, value }) => `${name}=${value}`),
    ...event.occurrences.map(({ subject }) => (subject ? subjectText(subject) : ''))].join(' ');
}

/** A choice that is kept in the URL. */
function Chooser({ label, parameter, choices }: { label: string; parameter: string; choices: Choices }) {
  const [, setChosen] = useState('');
  const current = currentParameter(parameter);
  const choose = (value: string) => {
    rememberParameters({ [parameter]: value });
    setChosen(value);
    refreshAll();
  };
  return (
    <label className="chooser">
      {label}
      <select value={current} onChange={(event) => choose(event.target.value)}>
        {choices.map(([value, text]) => <option key={value} value={value}>{text}</option>)}
        {!choices.some(([value]) => value === current) && <option value={current}>{oneLine(current)}</option>}
      </select>
    </label>
  );
}

function chosenFilter(): EventFilter {
  const minutes = Number(currentParameter('minutes'));
  return {
    sinceMs: String(minutes ? Math.round(Date.now() - minutes * 60_000) : 0),
    broker: Number(currentParameter('broker')),
    minLevel: currentParameter('level'),
    maxEvents: Number(currentParameter('limit')) || DEFAULT_LIMIT,
  };
}

function EventTable({ timeline, searchable }: { timeline: Timeline; searchable: boolean }) {
  const { events, warnings, beginning } = timeline;
  return (
    <>
      {warnings.length > 0 && <Notice tone="warning">{warnings.map((text) => <span key={text}>{oneLine(text)}</span>)}</Notice>}
      <Table label="events" rows={events} columns={COLUMNS} rowKey={(event) => event.key} searchText={searchable ? searchText : undefined}
        empty={<Empty title="No events">Elections, moves, rebalances and conditions appear here, if you may describe what they concern.</Empty>} />
      {beginning && <p className="events-end">{beginning}</p>}
    </>
  );
}

/** Only one table of a page may be `searchable`. */
export function Events({ subject, searchable = false }: { subject?: EventFilter['subject']; searchable?: boolean }) {
  const polled = usePoll(() => readTimeline({ ...chosenFilter(), subject }));
  const brokers: Choices = (polled.data?.nodes ?? []).map((node) => [String(node), String(node)]);
  const choosers = (
    <>
      <Chooser label="Period" parameter="minutes" choices={PERIODS} />
      <Chooser label="Broker" parameter="broker" choices={[['', 'All'], ...brokers]} />
      <Chooser label="From level" parameter="level" choices={LEVELS} />
      <Chooser label="Newest" parameter="limit" choices={LIMITS} />
    </>
  );
  return (
    <Card title={searchable ? 'Timeline' : 'Events'} actions={choosers}>
      <Loaded polled={polled}>{(timeline) => <EventTable timeline={timeline} searchable={searchable} />}</Loaded>
    </Card>
  );
}

export function EventsPage() {
  return <Page title="Events"><Events searchable /></Page>;
}
