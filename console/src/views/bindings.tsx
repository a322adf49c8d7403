// The bindings of a queue or an exchange, and the dialogs that add and remove one.
import type { ReactNode } from 'react';
import type { Binding } from 'wire';
import { allPages, change, read } from '../api';
import { visible } from '../format';
import { parseTable, tableText } from '../ui/queue_values';
import { Action, Fields, Input, Select } from '../ui/dialog';
import { Badge, NameLink } from '../ui/layout';
import { Column, Table } from '../ui/table';
import { TableField, TableText } from './messaging';

const TOPIC_EXCHANGE = 'varve.topic.';

export async function listBindings(virtualHost: string, end: { source: string } | { destination: string }): Promise<Binding[]> {
  return (await allPages((pageToken) => read('QueueAdminService/ListBindings', { virtualHost, ...end, pageToken }))).flatMap((page) => page.bindings);
}

/** The dialog asks for the end that is not given. */
export function BindAction({ host, source, queue }: { host: string; source?: string; queue?: string }) {
  const bind = async (fields: Fields) => {
    const binding = {
      virtualHost: host, source: source ?? fields('source'), destination: queue ?? fields('destination'),
      toExchange: fields('kind') === 'exchange', routingKey: fields('key'), arguments: parseTable(fields('arguments')),
    };
    await change('QueueAdminService/CreateBinding', { binding });
    return `Bound ${binding.destination} to ${binding.source}.`;
  };
  return (
    <Action label="Bind" look="small" title={queue === undefined ? `Route messages from ${source}` : `Route messages to ${queue}`} submit="Bind" run={bind}>
      {queue !== undefined ? <Input label="From the exchange" name="source" required maxLength={255} /> : (
        <div className="row">
          <Select label="To" name="kind" options={[['queue', 'A queue'], ['exchange', 'An exchange']]} />
          <Input label="Name" name="destination" required maxLength={255} />
        </div>
      )}
      <Input label="Routing key" name="key" maxLength={255} hint="In a topic exchange, * stands for one word and # for any number of words." />
      <TableField label="Arguments" name="arguments" />
    </Action>
  );
}

function Unbind({ binding }: { binding: Binding }) {
  const unbind = async () => {
    await change('QueueAdminService/DeleteBinding', { binding });
    return `Unbound ${binding.destination} from ${binding.source}.`;
  };
  return (
    <Action label="Unbind" look="small" danger title={`Unbind ${binding.destination} from ${binding.source}?`} submit="Unbind" run={unbind}>
      <p>The routing key <code>“{visible(binding.routingKey)}”</code> will no longer lead there. An auto-delete exchange is deleted with its last binding.</p>
    </Action>
  );
}

function Destination({ binding: { destination, toExchange } }: { binding: Binding }) {
  if (!toExchange) return <NameLink section="queues" name={destination} />;
  if (destination.startsWith(TOPIC_EXCHANGE)) return <><NameLink section="topics" name={destination.slice(TOPIC_EXCHANGE.length)} /> <Badge>topic</Badge></>;
  return <><NameLink section="exchanges" name={destination} /> <Badge>exchange</Badge></>;
}

const ENDS: Record<'source' | 'destination', Column<Binding>> = {
  source: { title: 'From the exchange', cell: (binding) => <NameLink section="exchanges" name={binding.source} />, sort: (binding) => binding.source },
  destination: { title: 'To', cell: (binding) => <Destination binding={binding} />, sort: (binding) => binding.destination },
};
const COLUMNS: Column<Binding>[] = [
  { title: 'Routing key', cell: (binding) => <code className="name">{visible(binding.routingKey)}</code>, sort: (binding) => binding.routingKey },
  { title: 'Arguments', cell: (binding) => <TableText fields={binding.arguments} /> },
  { title: 'Actions', kind: 'actions', cell: (binding) => <Unbind binding={binding} /> },
];

// A reply lists the entries of a map in any order.
const keyOf = (binding: Binding) => JSON.stringify([binding.source, binding.destination, binding.toExchange, binding.routingKey, tableText(binding.arguments)]);

/** `end` is the end in which the bindings differ. */
export function BindingTable({ label, rows, end, empty }: { label: string; rows: Binding[]; end: keyof typeof ENDS; empty: ReactNode }) {
  const distinct = [...new Map(rows.map((binding) => [keyOf(binding), binding])).values()];
  return (
    <Table label={label} rows={distinct} columns={[ENDS[end], ...COLUMNS]} rowKey={keyOf} sortedBy={ENDS[end].title} empty={empty}
      searchText={end === 'destination' ? (binding) => `${binding.destination} ${binding.routingKey}` : undefined} />
  );
}
