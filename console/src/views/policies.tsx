// Policies: settings for the queues and exchanges whose names match a pattern.
import type { Policy } from 'wire';
import { change, read } from '../api';
import { visible } from '../format';
import { usePoll } from '../poll';
import { parseTable, tableLines } from '../ui/queue_values';
import { Action, Fields, Input, Select } from '../ui/dialog';
import { Card, Empty, Loaded } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { MessagingPage, TableField, TableText } from './messaging';

const TARGETS: [string, string][] = [
  ['queues', 'Queues'], ['classic_queues', 'Classic queues'], ['quorum_queues', 'Quorum queues'], ['streams', 'Streams (none here)'],
  ['exchanges', 'Exchanges'], ['all', 'Queues and exchanges'],
];
const targetOf = (policy: Policy) => policy.applyTo || 'all';

/** With `policy`, it edits that one. */
function SetPolicy({ host, policy }: { host: string; policy?: Policy }) {
  const set = async (fields: Fields) => {
    const name = policy?.name ?? fields('name');
    const { created } = await change('QueueAdminService/SetPolicy', { policy: {
      name, virtualHost: host, pattern: fields('pattern'), applyTo: fields('target'),
      priority: Number(fields('priority')), definition: parseTable(fields('definition')),
    } });
    return `${created ? 'Created' : 'Replaced'} the policy ${name}.`;
  };
  return (
    <Action label={policy ? 'Edit' : 'Set policy'} look={policy ? 'small' : 'primary'} title={policy ? `Change ${policy.name}` : 'Set a policy'} submit="Save" run={set}>
      {!policy && <Input label="Name" name="name" required maxLength={255} hint="It replaces a policy of the same name." />}
      <Input label="Pattern" name="pattern" defaultValue={policy?.pattern} placeholder="^jobs\." hint="A regular expression, which may match any part of a name." />
      <div className="row">
        <Select label="Applies to" name="target" options={TARGETS} initial={policy && targetOf(policy)} />
        <Input label="Priority" name="priority" type="number" defaultValue={policy?.priority ?? 0} hint="Only the highest that matches applies." />
      </div>
      <TableField label="Definition" name="definition" required placeholder="message-ttl=60000" initial={policy && tableLines(policy.definition)} />
      <p>The change applies at once. A lower length limit may drop messages that are already in the queues.</p>
    </Action>
  );
}

function PolicyActions({ host, policy }: { host: string; policy: Policy }) {
  const remove = async () => {
    await change('QueueAdminService/DeletePolicy', { virtualHost: host, policy: policy.name });
    return `Deleted the policy ${policy.name}.`;
  };
  return (
    <div className="actions">
      <SetPolicy host={host} policy={policy} />
      <Action label="Delete" look="small" danger title={`Delete ${policy.name}?`} submit="Delete policy" run={remove}>
        <p>What it applies to gets the next policy that matches, or goes back to its own arguments.</p>
      </Action>
    </div>
  );
}

export function PoliciesPage({ host }: { host: string }) {
  const polled = usePoll(() => read('QueueAdminService/ListPolicies', { virtualHost: host }), 5000);
  const columns: Column<Policy>[] = [
    { title: 'Name', sort: (policy) => policy.name, cell: (policy) => <b className="name">{visible(policy.name)}</b> },
    { title: 'Pattern', cell: (policy) => <code className="name">{visible(policy.pattern)}</code> },
    { title: 'Applies to', sort: targetOf, cell: (policy) => TARGETS.find(([name]) => name === targetOf(policy))?.[1] ?? policy.applyTo },
    numberColumn('Priority', (policy) => policy.priority),
    { title: 'Definition', cell: (policy) => <TableText fields={policy.definition} /> },
    { title: 'Actions', kind: 'actions', cell: (policy) => <PolicyActions host={host} policy={policy} /> },
  ];
  return (
    <MessagingPage section="policies" host={host} actions={<SetPolicy host={host} />}>
      <Loaded polled={polled}>
        {({ policies }) => (
          <Card>
            <Table label="policies" rows={policies} columns={columns} rowKey={(policy) => policy.name} sortedBy="Name"
              searchText={(policy) => `${policy.name} ${policy.pattern}`}
              empty={<Empty title="No policies yet">A policy changes the TTL, limits and dead lettering of live queues. Choose Set policy.</Empty>} />
          </Card>
        )}
      </Loaded>
    </MessagingPage>
  );
}
