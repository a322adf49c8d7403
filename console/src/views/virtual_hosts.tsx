// Virtual hosts, which keep the queues and exchanges of applications apart.
import type { VirtualHost } from 'wire';
import { change, read } from '../api';
import { plural, time, visible } from '../format';
import { usePoll } from '../poll';
import { href, navigate } from '../route';
import { Action, Fields, Input } from '../ui/dialog';
import { Card, Empty, Loaded } from '../ui/layout';
import { Column, Table } from '../ui/table';
import { into, MessagingPage } from './messaging';

function CreateVirtualHost() {
  const create = async (fields: Fields) => {
    const name = fields('name');
    const { created } = await change('QueueAdminService/CreateVirtualHost', { virtualHost: name, description: fields('description') });
    return created ? `Created the virtual host ${name}.` : `The virtual host ${name} already exists.`;
  };
  return (
    <Action label="Create virtual host" look="primary" title="Create a virtual host" submit="Create" run={create}>
      <Input label="Name" name="name" required maxLength={255} hint="A user that is no super user needs an ACL in it to connect." />
      <Input label="Description" name="description" placeholder="None" />
    </Action>
  );
}

function DeleteVirtualHost({ name, chosen }: { name: string; chosen: boolean }) {
  const remove = async () => {
    const { queues, messages } = await change('QueueAdminService/DeleteVirtualHost', { virtualHost: name });
    if (chosen) navigate(['vhosts'], into('/'));
    return `Deleted the virtual host ${name} with ${plural(queues, 'queue')} and ${plural(messages, 'message')}.`;
  };
  return (
    <Action label="Delete" look="small" danger title={`Delete ${name}?`} submit="Delete virtual host" confirmation={name} run={remove}>
      <p>This deletes its queues with their messages, its exchanges, bindings, policies and ACLs, and disconnects its clients. It cannot be undone.</p>
    </Action>
  );
}

export function VirtualHostsPage({ host }: { host: string }) {
  const polled = usePoll(() => read('QueueAdminService/ListVirtualHosts', {}), 5000);
  const columns: Column<VirtualHost>[] = [
    { title: 'Name', sort: ({ name }) => name, cell: ({ name }) => <a className="name" href={href(['queues'], into(name))}>{visible(name)}</a> },
    { title: 'Description', cell: ({ description }) => <div className="name">{description ? visible(description) : <span className="muted">–</span>}</div> },
    { title: 'Default queue type', cell: ({ defaultQueueType }) => defaultQueueType },
    { title: 'Created', sort: ({ createdMs }) => Number(createdMs), cell: ({ createdMs }) => (createdMs === '0' ? <span className="muted">–</span> : time(createdMs)) },
    { title: 'Actions', kind: 'actions', cell: ({ name }) => name !== '/' && <DeleteVirtualHost name={name} chosen={name === host} /> },
  ];
  return (
    <MessagingPage section="vhosts" actions={<CreateVirtualHost />}>
      <Loaded polled={polled}>
        {({ virtualHosts }) => (
          <Card>
            <Table label="virtual hosts" rows={virtualHosts} columns={columns} rowKey={({ name }) => name} sortedBy="Name"
              searchText={({ name, description }) => `${name} ${description}`}
              empty={<Empty title="No virtual hosts to show">This user has a right in none of them.</Empty>} />
          </Card>
        )}
      </Loaded>
    </MessagingPage>
  );
}
