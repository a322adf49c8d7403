// Users and ACLs.
import { useContext, useState } from 'react';
import type { Acl, AclOperation, AclResource, Permission, User, WhoAmIReply } from 'wire';
import { ApiError, change, read } from '../api';
import { enumText, plural, sentence, time, visible } from '../format';
import { Identity } from '../identity';
import { usePoll } from '../poll';
import { href } from '../route';
import { Action, Checkbox, Fields, Input, Select } from '../ui/dialog';
import { Badge, Card, Empty, Loaded, Notice, Page, Tabs } from '../ui/layout';
import { Column, Table } from '../ui/table';
import { InsecureNotice } from './login';
import { Badges, useVirtualHosts } from './messaging';

const QUEUE_OPERATIONS = ['READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE'];
/** The operations that each kind of resource has, besides ALL. An ACL with another one would match nothing. */
const OPERATIONS: Record<string, string[]> = {
  ACL_RESOURCE_TOPIC: [...QUEUE_OPERATIONS, 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS'],
  ACL_RESOURCE_GROUP: ['READ', 'DELETE', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS'],
  ACL_RESOURCE_TRANSACTIONAL_ID: ['WRITE', 'DESCRIBE'],
  ACL_RESOURCE_QUEUE: QUEUE_OPERATIONS,
  ACL_RESOURCE_EXCHANGE: QUEUE_OPERATIONS,
  ACL_RESOURCE_CLUSTER: ['DESCRIBE', 'CREATE', 'ALTER', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS'],
};
const operationsOn = (resource: string) => [...OPERATIONS[resource] ?? [], 'ALL'].map((name) => `ACL_OPERATION_${name}`);

const choices = (values: string[]) => values.map((name): [string, string] => [name, sentence(enumText(name))]);

function Password({ hint, required }: { hint?: string; required?: boolean }) {
  if (!window.isSecureContext) return <InsecureNotice />;
  return <Input label="Password" name="password" type="password" autoComplete="new-password" maxLength={1024} hint={hint} required={required} />;
}

function FirstSuperUserNotice() {
  if (useContext(Identity)?.anonymousRights !== 'all') return null;
  return (
    <Notice tone="warning">
      <span>With the first super user, every client without a login, including this page and AMQP's guest, keeps only the rights that ACLs give to <code>ANONYMOUS</code>. Create those ACLs first if applications are running.</span>
    </Notice>
  );
}

function CreateUser() {
  const run = async (fields: Fields) => {
    await change('SecurityService/CreateUser', { user: fields('user'), password: fields('password') || undefined, superUser: fields('super') !== '' });
    return `Created the user ${fields('user')}.`;
  };
  return (
    <Action label="Create user" look="primary" title="Create a user" submit="Create" run={run}>
      <Input label="Name" name="user" required maxLength={128} />
      <Password hint="Leave it empty for a user that logs in with a certificate." />
      <Checkbox label="Super user, with every right" name="super" />
      <FirstSuperUserNotice />
    </Action>
  );
}

function UserActions({ user }: { user: User }) {
  const { name, superUser } = user;
  const setPassword = async (fields: Fields) => {
    await change('SecurityService/AlterUser', { user: name, setPassword: fields('password') });
    return `Changed the password of ${name}.`;
  };
  const setRole = async () => {
    await change('SecurityService/AlterUser', { user: name, superUser: !superUser });
    return `${name} is ${superUser ? 'no longer' : 'now'} a super user.`;
  };
  const remove = async () => {
    await change('SecurityService/DeleteUser', { user: name });
    return `Deleted the user ${name}.`;
  };
  return (
    <div className="actions">
      <Action label="Set password" look="small" title={`Set the password of ${name}`} submit="Set password" run={setPassword}>
        <p>The former passwords stop working, and clients that use them are disconnected.</p>
        <Password required />
      </Action>
      <Action label="Change role" look="small" title={`Make ${name} ${superUser ? 'an ordinary' : 'a super'} user?`} submit="Change role" run={setRole}>
        <p>{superUser ? 'The user will have only the rights that ACLs give it.' : 'The user will have every right, whatever the ACLs say.'}</p>
        {!superUser && <FirstSuperUserNotice />}
      </Action>
      <Action label="Delete" look="small" danger title={`Delete ${name}?`} submit="Delete user" run={remove}>
        <p>This also deletes the user's ACLs and quota, and disconnects its clients.</p>
      </Action>
    </div>
  );
}

const USER_COLUMNS: Column<User>[] = [
  { title: 'Name', sort: (user) => user.name, cell: (user) => <b className="name">{visible(user.name)}</b> },
  { title: 'Rights', sort: (user) => Number(user.superUser),
    cell: (user) => (
      <>
        {user.superUser ? <Badge tone="warning">super user</Badge> : <a href={href(['access', 'acls'], { user: user.name })}>Show rights</a>}
        {' '}<Badges labels={user.tags.map(visible)} />
      </>
    ) },
  { title: 'Login', cell: (user) => (user.credentials.length > 0 ? plural(user.credentials.length, 'password') : 'certificate only') },
  { title: 'Created', sort: (user) => Number(user.createdMs), cell: (user) => time(user.createdMs) },
  { title: 'Actions', kind: 'actions', cell: (user) => <UserActions user={user} /> },
];

function Users() {
  const polled = usePoll(() => read('SecurityService/ListUsers', {}), 5000);
  const empty = <Empty title="No users yet">Choose Create user. The first one must be a super user.</Empty>;
  return (
    <Loaded polled={polled}>
      {({ users }) => <Card><Table label="users" rows={users} columns={USER_COLUMNS} rowKey={(user) => user.name} searchText={(user) => user.name} empty={empty} /></Card>}
    </Loaded>
  );
}

const inVirtualHost = (resource: string) => resource === 'ACL_RESOURCE_QUEUE' || resource === 'ACL_RESOURCE_EXCHANGE';
const hostOf = (acl: Acl) => (inVirtualHost(acl.resource) ? acl.virtualHost || '/' : '');

function VirtualHostField() {
  const options = useVirtualHosts('/').map((name): [string, string] => [name, visible(name)]);
  return <Select label="Virtual host" name="vhost" options={[...options, ['*', 'Every virtual host']]} />;
}

function AclFields() {
  const [resource, setResource] = useState<string>('ACL_RESOURCE_TOPIC');
  return (
    <>
      <Input label="User" name="user" required hint="* stands for every user." />
      <div className="row">
        <Select label="Permission" name="deny" options={[['', 'Allow'], ['deny', 'Deny']]} />
        <Select label="Resource" name="resource" options={choices(Object.keys(OPERATIONS))} onChange={setResource} />
        <Select label="Operation" name="operation" options={choices(operationsOn(resource))} />
      </div>
      {resource !== 'ACL_RESOURCE_CLUSTER' && (
        <>
          <Input label="Name" name="name" required hint="* stands for every name." />
          <Checkbox label="Also every name that begins with it" name="prefixed" />
        </>
      )}
      {inVirtualHost(resource) && <VirtualHostField />}
      <Input label="From the IP address" name="host" placeholder="Any" />
    </>
  );
}

/** The broker accepts these names, as Kafka does, although they match nothing that their author means. */
function checkNames(fields: Fields) {
  const refuse = (text: string, cause: string, advice: string) => {
    throw new ApiError(`The name “${text}” ${cause}.`, '', { advice });
  };
  const name = fields('name');
  for (const text of [fields('user'), name]) if (text !== text.trim()) refuse(text, 'begins or ends with a space', 'Remove the space.');
  if (name === '*') {
    if (fields('prefixed') !== '') refuse(name, 'is no prefix', 'For every name, clear “Also every name that begins with it”.');
  } else if (name.endsWith('*')) {
    refuse(name, 'is no pattern: only the whole name * is a wildcard', 'Remove the *, and tick “Also every name that begins with it”.');
  } else if (fields('resource') === 'ACL_RESOURCE_TOPIC' && /[^\w.@-]/.test(name)) {
    refuse(name, 'would match no topic', 'A topic name has only letters, digits, dots, underscores and hyphens.');
  }
}

function CreateAcl() {
  const run = async (fields: Fields) => {
    checkNames(fields);
    await change('SecurityService/CreateAcls', { acls: [{
      user: fields('user'), deny: fields('deny') !== '', operation: fields('operation') as AclOperation,
      resource: fields('resource') as AclResource, name: fields('name'), prefixed: fields('prefixed') !== '', host: fields('host').trim(),
      virtualHost: fields('vhost'),
    }] });
    return `Added the ACL for ${fields('user')}.`;
  };
  return <Action label="Add ACL" look="primary" title="Add an ACL" submit="Add" run={run}><AclFields /></Action>;
}

function names(acl: Acl): string {
  if (acl.resource === 'ACL_RESOURCE_CLUSTER') return '';
  return visible(acl.prefixed ? `beginning with ${acl.name}` : acl.name);
}

const describe = (acl: Acl) =>
  `${acl.deny ? 'deny' : 'allow'} ${visible(acl.user)} ${enumText(acl.operation)} on ${enumText(acl.resource)} ${names(acl)}`.trim() +
  (hostOf(acl) && ` in virtual host ${visible(hostOf(acl))}`);

function DeleteAcl({ acl }: { acl: Acl }) {
  const filter = { ...acl, virtualHost: hostOf(acl) || undefined };
  const run = async () => `Deleted ${plural((await change('SecurityService/DeleteAcls', { filters: [filter] })).deleted.length, 'ACL')}.`;
  return (
    <Action label="Delete" look="small" danger title="Delete this ACL?" submit="Delete ACL" run={run}>
      <p><code>{describe(acl)}</code></p>
      <p>The change applies at once, also to clients that are connected.</p>
    </Action>
  );
}

const ACL_COLUMNS: Column<Acl>[] = [
  { title: 'User', sort: (acl) => acl.user, cell: (acl) => <b className="name">{visible(acl.user)}</b> },
  { title: 'Permission', sort: (acl) => Number(acl.deny), cell: (acl) => (acl.deny ? <Badge tone="critical">deny</Badge> : <Badge tone="good">allow</Badge>) },
  { title: 'Operation', sort: (acl) => acl.operation, cell: (acl) => enumText(acl.operation) },
  { title: 'Resource', sort: (acl) => acl.resource, cell: (acl) => enumText(acl.resource) },
  { title: 'Name', sort: (acl) => acl.name, cell: (acl) => <span className="name">{names(acl)}</span> },
  { title: 'Virtual host', sort: hostOf, cell: (acl) => <span className="name">{hostOf(acl) === '*' ? <span className="muted">every one</span> : visible(hostOf(acl))}</span> },
  { title: 'From', cell: (acl) => (acl.host === '*' || acl.host === '' ? <span className="muted">any address</span> : <code className="name">{acl.host}</code>) },
  { title: 'Actions', kind: 'actions', cell: (acl) => <DeleteAcl acl={acl} /> },
];

const pattern = (text: string) => (text === '' || text === '^$' ? <span className="muted">nothing</span> : <code className="name">{visible(text)}</code>);

const PERMISSION_COLUMNS: Column<Permission>[] = [
  { title: 'User', sort: (row) => row.user, cell: (row) => <b className="name">{visible(row.user)}</b> },
  { title: 'Virtual host', sort: (row) => row.virtualHost, cell: (row) => <span className="name">{visible(row.virtualHost || '/')}</span> },
  { title: 'Applies to', cell: (row) => (row.exchange === undefined ? 'queues and exchanges' : <span className="name">routing keys of {visible(row.exchange)}</span>) },
  { title: 'Configure', cell: (row) => (row.exchange === undefined ? pattern(row.configure) : '–') },
  { title: 'Write', cell: (row) => pattern(row.write) },
  { title: 'Read', cell: (row) => pattern(row.read) },
];

/** Everything that gives rights to `user`, or without one to anybody. */
async function listRights(user?: string) {
  const [{ acls }, { permissions }, { users }] = await Promise.all([
    read('SecurityService/ListAcls', {}), read('SecurityService/ListPermissions', { user }),
    user === undefined ? { users: [] } : read('SecurityService/ListUsers', { users: [user] }),
  ]);
  return { acls: acls.filter((acl) => user === undefined || acl.user === user || acl.user === '*'), permissions, account: users[0] };
}

function Rights({ user }: { user?: string }) {
  const polled = usePoll(() => listRights(user), 5000);
  const empty = <Empty title={user === undefined ? 'No ACLs yet' : 'No ACL applies to this user'}>An ordinary user may do only what an ACL, a permission or a tag allows. Choose Add ACL.</Empty>;
  return (
    <Loaded polled={polled}>
      {({ acls, permissions, account }) => (
        <>
          {user !== undefined && (
            <Notice tone="neutral">
              <span>These are the rights of <b className="name">{visible(user)}</b>, with the ACLs for every user (*). <a href={href(['access', 'acls'])}>Show all users</a></span>
              {account?.superUser && <span>It is a super user, and has every right whatever the ACLs say.</span>}
              {account && account.tags.length > 0 && <span>Its tags may give it further rights: {visible(account.tags.join(', '))}.</span>}
            </Notice>
          )}
          <Card><Table label="ACLs" rows={acls} columns={ACL_COLUMNS} rowKey={(acl) => JSON.stringify(acl)} searchText={describe} sortedBy="User" empty={empty} /></Card>
          {permissions.length > 0 && (
            <Card title="RabbitMQ permissions">
              <p className="hint">These patterns allow whatever no ACL denies. The management API changes them.</p>
              <Table label="permissions" rows={permissions} columns={PERMISSION_COLUMNS} rowKey={(row) => JSON.stringify(row)} sortedBy="User" empty={null} />
            </Card>
          )}
        </>
      )}
    </Loaded>
  );
}

export function AccessPage({ tab = 'users', user, me }: { tab?: string; user?: string; me: WhoAmIReply }) {
  return (
    <Page title="Users and ACLs" actions={tab === 'acls' ? <CreateAcl /> : <CreateUser />}>
      {me.anonymousRights === 'all' && (
        <Notice tone="warning">
          <span>Clients without a login may do everything, whatever the ACLs say. That ends with the first super user, or when an upgrade is finalized.</span>
        </Notice>
      )}
      <Tabs base={['access']} tabs={[['users', 'Users'], ['acls', 'ACLs']]} current={tab} />
      {tab === 'acls' ? <Rights key={user} user={user} /> : <Users />}
    </Page>
  );
}
