// Clients: the connections of every protocol to every broker.
import type { ClientConnection, ThrottledClient } from 'wire';
import { callAt } from '../api';
import { listConnections } from '../cluster';
import { count, duration, size, sum, visible } from '../format';
import { usePoll } from '../poll';
import { Action } from '../ui/dialog';
import { Badge, Card, Clipped, Empty, Facts, Loaded, Page, SilentBrokers, Stats } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';

const idOf = (row: ClientConnection) => `${row.node}-${row.id}`;
const rate = (bytes: number) => `${size(bytes)}/s`;

function Close({ row }: { row: ClientConnection }) {
  const run = async () => {
    const { connection } = await callAt(row.node, 'SecurityService/CloseConnection', { node: row.node, connectionId: row.id });
    return connection ? `Closed connection ${idOf(row)}.` : `Connection ${idOf(row)} had already ended.`;
  };
  return (
    <Action label="Close" look="small" danger title={`Close the connection from ${row.address}?`} submit="Close connection" run={run}>
      <Facts items={[['Client', visible(row.clientName) || '–'], ['User', visible(row.user) || '–'], ['Listener', `${row.listener} of broker ${row.node}`]]} />
      <p>Its requests in flight get no answer, and its client may connect again. To keep a user out, change its password or its ACLs.</p>
    </Action>
  );
}

const COLUMNS: Column<ClientConnection>[] = [
  { title: 'Client', cell: (row) => <Clipped text={row.clientName} />, sort: (row) => row.clientName },
  { title: 'User', cell: (row) => <Clipped text={row.user} />, sort: (row) => row.user },
  { title: 'Listener', cell: (row) => <Badge>{row.listener}{row.tls && ' + TLS'}</Badge>, sort: (row) => row.listener },
  { title: 'Address', kind: 'address', cell: (row) => row.address, sort: (row) => row.address },
  numberColumn('Broker', (row) => row.node),
  { title: 'Virtual host', cell: (row) => <Clipped text={row.virtualHost} />, sort: (row) => row.virtualHost },
  numberColumn('Age', (row) => row.ageMs, duration),
  numberColumn('In', (row) => row.receivedBytesPerSecond, rate),
  numberColumn('Out', (row) => row.sentBytesPerSecond, rate),
  numberColumn('Memory', (row) => row.memoryBytes, size),
  { title: 'Actions', kind: 'actions', cell: (row) => <Close row={row} /> },
];

const THROTTLED_COLUMNS: Column<ThrottledClient>[] = [
  { title: 'Client id', cell: (row) => <Clipped text={row.clientId} />, sort: (row) => row.clientId },
  { title: 'User', cell: (row) => <Clipped text={row.user} />, sort: (row) => row.user },
  { title: 'Protocol', cell: (row) => <Badge>{row.protocol}</Badge>, sort: (row) => row.protocol },
  { title: 'Address', kind: 'address', cell: (row) => row.address, sort: (row) => row.address },
  numberColumn('Broker', (row) => row.node),
  { title: 'Quota', cell: (row) => `${row.quota} ${rate(Number(row.quotaBytesPerSecond))}`, sort: (row) => row.quota },
  numberColumn('Delayed by', (row) => row.delayMs, duration),
];
const throttleKey = (row: ThrottledClient) => JSON.stringify([row.node, row.protocol, row.address, row.user, row.clientId, row.quota]);

export function ClientsPage() {
  const connections = usePoll(listConnections);
  return (
    <Page title="Clients">
      <Loaded polled={connections}>
        {({ items, throttled, silent }) => (
          <>
            <SilentBrokers nodes={silent} what="its connections" />
            <Stats items={[['Connections', count(items.length)], ['In', rate(sum(items, (row) => row.receivedBytesPerSecond))],
              ['Out', rate(sum(items, (row) => row.sentBytesPerSecond))], ['Memory held', size(sum(items, (row) => row.memoryBytes))]]} />
            {throttled.length > 0 && (
              <Card title="Throttled by a quota">
                <Table label="throttled clients" rows={throttled} columns={THROTTLED_COLUMNS} sortedBy="User" rowKey={throttleKey} empty={null} />
              </Card>
            )}
            <Card>
              <Table label="connections" rows={items} columns={COLUMNS} sortedBy="User" rowKey={idOf}
                searchText={(row) => [idOf(row), row.clientName, row.user, row.listener, row.address, row.virtualHost].join(' ')}
                empty={<Empty title="No client is connected">Connections of every protocol appear here.</Empty>} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
