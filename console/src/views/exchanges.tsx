// Exchanges: the list, and one exchange with its bindings.
import type { Exchange } from 'wire';
import { allPages, ApiError, change, read } from '../api';
import { usePoll } from '../poll';
import { parseTable } from '../ui/queue_values';
import { navigate } from '../route';
import { Action, Checkbox, Fields, Input, Select } from '../ui/dialog';
import { Card, Empty, Facts, Loaded, NameLink, Page } from '../ui/layout';
import { Column, Table } from '../ui/table';
import { BindAction, BindingTable, listBindings } from './bindings';
import { Badges, hostLabel, InHost, MessagingPage, TableField, tableFacts, TableText } from './messaging';
import { PublishAction } from './publish';

const TYPES = ['direct', 'topic', 'fanout', 'headers', 'x-delayed-message', 'x-consistent-hash'];

const isPredeclared = ({ name }: Exchange) => name === '' || name.startsWith('amq.');
const traits = (exchange: Exchange) =>
  [isPredeclared(exchange) && 'predeclared', !exchange.durable && 'transient', exchange.autoDelete && 'auto-delete', exchange.internal && 'internal'];

const COLUMNS: Column<Exchange>[] = [
  { title: 'Name', sort: (exchange) => exchange.name, cell: (exchange) => (
    <>
      {exchange.name ? <NameLink section="exchanges" name={exchange.name} /> : <span title="It routes to the queue that the routing key names.">The default exchange</span>}
      {' '}<Badges labels={traits(exchange)} />
    </>
  ) },
  { title: 'Type', sort: (exchange) => exchange.type, cell: (exchange) => exchange.type },
  { title: 'Arguments', cell: (exchange) => <TableText fields={exchange.arguments} /> },
];

function CreateExchange({ host }: { host: string }) {
  const create = async (fields: Fields) => {
    const name = fields('name');
    const { created } = await change('QueueAdminService/CreateExchange', { exchange: {
      name, virtualHost: host, type: fields('type'), durable: fields('transient') === '', autoDelete: fields('auto') !== '',
      internal: fields('internal') !== '', arguments: parseTable(fields('arguments')),
    } });
    navigate(['exchanges', name]);
    return created ? `Created the exchange ${name}.` : `The exchange ${name} already exists with these settings.`;
  };
  return (
    <Action label="Create exchange" look="primary" title="Create an exchange" submit="Create" run={create}>
      <div className="row">
        <Input label="Name" name="name" required maxLength={255} />
        <Select label="Type" name="type" options={TYPES.map((type) => [type, type])} />
      </div>
      <TableField label="Arguments" name="arguments" placeholder="alternate-exchange=unrouted" />
      <Checkbox label="Transient, for clients that declare it with durable=false" name="transient" />
      <Checkbox label="Delete it with its last binding" name="auto" />
      <Checkbox label="Internal: only other exchanges may send to it" name="internal" />
    </Action>
  );
}

export function ExchangesPage({ host }: { host: string }) {
  const exchanges = usePoll(async () =>
    (await allPages((pageToken) => read('QueueAdminService/ListExchanges', { virtualHost: host, pageToken }))).flatMap((page) => page.exchanges), 5000);
  return (
    <MessagingPage section="exchanges" host={host} actions={<CreateExchange host={host} />}>
      <Loaded polled={exchanges}>
        {(rows) => (
          <Card>
            <Table label="exchanges" rows={rows} columns={COLUMNS} rowKey={(exchange) => exchange.name} sortedBy="Name"
              searchText={(exchange) => `${exchange.name} ${exchange.type}`}
              empty={<Empty title="No exchanges to show">This user may describe no exchange of this virtual host.</Empty>} />
          </Card>
        )}
      </Loaded>
    </MessagingPage>
  );
}

export async function findExchange(host: string, name: string): Promise<Exchange | undefined> {
  // A name sorts before all others that begin with it.
  const { exchanges } = await read('QueueAdminService/ListExchanges', { virtualHost: host, prefix: name, pageSize: 1 });
  return exchanges.find((exchange) => exchange.name === name);
}

async function describeExchange(host: string, name: string) {
  const [exchange, outgoing, incoming] = await Promise.all([
    findExchange(host, name), listBindings(host, { source: name }), listBindings(host, { destination: name }),
  ]);
  if (!exchange) {
    throw new ApiError(`There is no exchange ${name} that this user may describe.`, 'UNKNOWN_EXCHANGE', { advice: 'Choose one from the list of exchanges.' });
  }
  return { exchange, outgoing, incoming: incoming.filter((binding) => binding.toExchange) };
}

function ExchangeActions({ host, exchange }: { host: string; exchange: Exchange }) {
  const { name } = exchange;
  const remove = async () => {
    await change('QueueAdminService/DeleteExchange', { virtualHost: host, exchange: name });
    navigate(['exchanges']);
    return `Deleted the exchange ${name}.`;
  };
  return (
    <>
      {!isPredeclared(exchange) && (
        <Action label="Delete" danger title={`Delete ${name}?`} submit="Delete exchange" confirmation={name} run={remove}>
          <p>This deletes the exchange <InHost name={name} host={host} /> with its bindings, and publishing to it then fails. Queues keep their messages.</p>
        </Action>
      )}
      {!exchange.internal && <PublishAction host={host} exchange={name} />}
    </>
  );
}

export function ExchangePage({ host, name }: { host: string; name: string }) {
  const polled = usePoll(() => describeExchange(host, name), 5000);
  const known = polled.data?.exchange;
  return (
    <Page title={name} parent="exchanges" badge={known && <Badges labels={[known.type, ...traits(known), hostLabel(host)]} />}
      actions={known && <ExchangeActions host={host} exchange={known} />}>
      <Loaded polled={polled}>
        {({ exchange, outgoing, incoming }) => (
          <>
            <Card title="Bindings" actions={<BindAction host={host} source={name} />}>
              <BindingTable label="bindings" rows={outgoing} end="destination"
                empty={<Empty title="No bindings">Messages that are published here reach no queue. Choose Bind.</Empty>} />
            </Card>
            {incoming.length > 0 && (
              <Card title="Bindings from other exchanges"><BindingTable label="sources" rows={incoming} end="source" empty={null} /></Card>
            )}
            {Object.keys(exchange.arguments).length > 0 && <Card title="Arguments"><Facts items={tableFacts(exchange.arguments)} /></Card>}
          </>
        )}
      </Loaded>
    </Page>
  );
}
