// Peeks at the first ready messages of a queue.
import { ReactNode, useState } from 'react';
import type { QueueDelivery } from 'wire';
import { ApiError, read } from '../api';
import { byteLength } from '../bytes';
import { preciseTime, size, visible } from '../format';
import { useRefresh } from '../poll';
import { valueText } from '../ui/queue_values';
import { Dialog } from '../ui/dialog';
import { Card, Empty, Facts, Failure } from '../ui/layout';
import { Column, Table } from '../ui/table';
import { ValuePreview, ValueView } from '../ui/value';

const PEEKED_MESSAGES = 100;

function formatOf({ message }: QueueDelivery): string {
  const type = message?.contentEncoding.match(/^(|binary|utf-8)$/i) ? message.contentType.toLowerCase() : '';
  return /[/+]json\b/.test(type) ? 'json' : type.includes('msgpack') ? 'msgpack' : 'auto';
}

/** Where and why a dead letter died last. */
function death({ message }: QueueDelivery): string {
  const fields = message?.headers['x-death']?.array?.values[0]?.table?.fields;
  return fields ? visible(`${fields.reason?.text} in ${fields.queue?.text}`) : '';
}

function MessageDialog({ delivery, onClose }: { delivery: QueueDelivery; onClose: () => void }) {
  const { message } = delivery;
  const properties: [string, string | number | undefined][] = [
    ['Enqueued', preciseTime(delivery.enqueuedMs)], ['Exchange', delivery.exchange], ['Routing key', message?.routingKey],
    ['Message id', message?.messageId], ['Content type', message?.contentType], ['Content encoding', message?.contentEncoding],
    ['Correlation id', message?.correlationId], ['Reply to', message?.replyTo], ['Type', message?.type], ['Application', message?.appId],
    ['User', message?.userId], ['Priority', message?.priority], ['Earlier deliveries', delivery.earlierDeliveries],
  ];
  const headers = Object.entries(message?.headers ?? {}).sort().map(([name, value]): [string, ReactNode] => [name, <code>{valueText(value)}</code>]);
  return (
    <Dialog wide title="Message" onClose={onClose}>
      <Facts items={properties.filter(([, value]) => value).map(([name, value]) => [name, <span className="name">{visible(String(value))}</span>])} />
      {headers.length > 0 && <h3>Headers</h3>}
      <Facts items={headers} />
      <ValueView value={message?.body ?? ''} format={formatOf(delivery)} />
      <footer><button onClick={onClose}>Close</button></footer>
    </Dialog>
  );
}

/** Makes a request concern the dead letters that a queue keeps. */
export const keptFields = (kept: boolean) => (kept ? { kept, requiredFeatures: ['kept_messages'] } : {});

export function Peek({ host, queue, kept = false }: { host: string; queue: string; kept?: boolean }) {
  const what = kept ? 'dead letters that no target has taken' : 'ready messages';
  const [peeked, setPeeked] = useState<{ deliveries?: QueueDelivery[]; error?: ApiError }>({});
  const [opened, setOpened] = useState<QueueDelivery>();
  const peek = () => read('QueueService/Peek', { virtualHost: host, queue, maxMessages: PEEKED_MESSAGES, ...keptFields(kept) })
    .then(setPeeked, (thrown) => setPeeked({ error: ApiError.from(thrown) }));
  const rows = peeked.deliveries;
  useRefresh(() => rows && peek());
  const place = (row: QueueDelivery) => (rows?.indexOf(row) ?? 0) + 1;
  const columns: Column<QueueDelivery>[] = [
    { title: 'Place', kind: 'number', cell: (row) => <button className="link" onClick={() => setOpened(row)}>{place(row)}</button> },
    { title: 'Enqueued', cell: (row) => preciseTime(row.enqueuedMs) },
    ...(rows?.some(death) ? [{ title: 'Died', cell: (row: QueueDelivery) => <span className="name">{death(row)}</span> }] : []),
    { title: 'Body', kind: 'wide', cell: (row) => (
      <div className="preview" onClick={() => setOpened(row)}><ValuePreview value={row.message?.body ?? ''} format={formatOf(row)} /></div>
    ) },
    { title: 'Size', kind: 'number', cell: (row) => size(byteLength(row.message?.body ?? '')) },
  ];
  return (
    <Card title={kept ? 'Kept dead letters' : 'Messages'} actions={<button className="small" onClick={peek}>{rows ? 'Peek again' : 'Peek'}</button>}>
      {peeked.error && <Failure error={peeked.error} />}
      {!rows && !peeked.error && <p className="hint">Peek shows the first {PEEKED_MESSAGES} {what}. They stay in the queue and count as no delivery.</p>}
      {rows && (
        <Table label="messages" rows={rows} columns={columns} rowKey={place}
          empty={<Empty title={kept ? 'No dead letter is kept' : 'No message is ready'}>Peek does not show delayed or unacknowledged messages. Peek again later.</Empty>} />
      )}
      {opened && <MessageDialog delivery={opened} onClose={() => setOpened(undefined)} />}
    </Card>
  );
}
