// Policies: settings for the queues and exchanges whose names match a pattern.
import { useContext } from 'react';
import type { Policy, WhoAmIReply } from 'wire';
import { ApiError, change, read } from '../api';
import { visible } from '../format';
import { Identity } from '../identity';
import { usePoll } from '../poll';
import { parseTable, tableLines } from '../ui/queue_values';
import { Fields, Input, Select } from '../ui/dialog';
import { Badge, Card, Empty, Loaded } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { InHost, MessagingPage, TableField, TableText } from './messaging';
import { PolicyAction } from './policy_preview';

const TARGETS: [string, string][] = [
  ['queues', 'Queues'], ['classic_queues', 'Classic queues'], ['quorum_queues', 'Quorum queues'], ['streams', 'Streams (none here)'],
  ['exchanges', 'Exchanges'], ['all', 'Queues and exchanges'],
];
const targetOf = (policy: Policy) => policy.applyTo || 'all';

interface ListedPolicy extends Policy {
  operator: boolean;
}

const nounOf = (policy?: ListedPolicy) => (policy?.operator ? 'operator policy' : 'policy');
const kindFields = (policy?: ListedPolicy) => (policy?.operator ? { operatorPolicy: true, requiredFeatures: ['operator_policies'] } : {});

async function listPolicies(host: string, me?: WhoAmIReply): Promise<ListedPolicy[]> {
  const { policies, operatorPolicies } = await read('QueueAdminService/ListPolicies', { virtualHost: host });
  const rows = [...policies.map((each) => ({ ...each, operator: false })), ...operatorPolicies.map((each) => ({ ...each, operator: true }))];
  // A user without the right gets an empty list. Unless a tag allows listing, quotas need the same right, and are refused.
  if (rows.length === 0 && me?.tags.length === 0 && !me.superUser) await read('SecurityService/ListQuotas', {});
  return rows;
}

/** With `policy`, it edits that one. */
function SetPolicy({ host, policy }: { host: string; policy?: ListedPolicy }) {
  const requestOf = (fields: Fields) => {
    if (fields('pattern').trim() === '') {
      throw new ApiError('The pattern is empty.', '', { advice: 'Write ^jobs$ for one name, or .* for every name in the virtual host.' });
    }
    const name = policy?.name ?? fields('name');
    const definition = parseTable(fields('definition'), policy?.definition);
    return {
      policy: { name, virtualHost: host, pattern: fields('pattern'), applyTo: fields('target'), priority: Number(fields('priority')), definition },
      // An import may have stored the keys of a plugin.
      keepUnknownKeys: policy && Object.keys(definition).every((key) => key in policy.definition),
    };
  };
  const changeOf = (fields: Fields) => {
    const { policy: wanted, keepUnknownKeys } = requestOf(fields);
    return { virtualHost: host, keepUnknownKeys, [policy?.operator ? 'setOperatorPolicies' : 'setPolicies']: [wanted] };
  };
  const set = async (fields: Fields) => {
    const request = requestOf(fields);
    const { created } = await change('QueueAdminService/SetPolicy', { ...request, ...kindFields(policy) });
    return `${created ? 'Created' : 'Replaced'} the ${nounOf(policy)} ${request.policy.name}.`;
  };
  return (
    <PolicyAction label={policy ? 'Edit' : 'Set policy'} look={policy ? 'small' : 'primary'} title={policy ? `Change ${policy.name}` : 'Set a policy'}
      submit="Save" change={changeOf} run={set}>
      {!policy && <Input label="Name" name="name" required maxLength={255} hint="It replaces a policy of the same name." />}
      <Input label="Pattern" name="pattern" defaultValue={policy?.pattern} placeholder="^jobs\." hint="A regular expression, which may match any part of a name." />
      <div className="row">
        <Select label="Applies to" name="target" options={TARGETS} initial={policy && targetOf(policy)} />
        <Input label="Priority" name="priority" type="number" defaultValue={policy?.priority ?? 0} hint="Only the highest that matches applies." />
      </div>
      <TableField label="Definition" name="definition" required placeholder="message-ttl=60000" initial={policy && tableLines(policy.definition)} />
      <p>The change applies at once. If queues would lose messages, you are asked first.</p>
    </PolicyAction>
  );
}

function PolicyActions({ host, policy }: { host: string; policy: ListedPolicy }) {
  const changeOf = () => ({ virtualHost: host, [policy.operator ? 'deleteOperatorPolicies' : 'deletePolicies']: [policy.name] });
  const remove = async () => {
    await change('QueueAdminService/DeletePolicy', { virtualHost: host, policy: policy.name, ...kindFields(policy) });
    return `Deleted the ${nounOf(policy)} ${policy.name}.`;
  };
  return (
    <div className="actions">
      <SetPolicy host={host} policy={policy} />
      <PolicyAction label="Delete" look="small" danger title={`Delete ${policy.name}?`} submit="Delete policy" change={changeOf} run={remove}>
        <p>This deletes the {nounOf(policy)} <InHost name={policy.name} host={host} />.</p>
        <p>What it applies to gets the next {nounOf(policy)} that matches, or goes back to its own arguments.</p>
      </PolicyAction>
    </div>
  );
}

export function PoliciesPage({ host }: { host: string }) {
  const me = useContext(Identity);
  const polled = usePoll(() => listPolicies(host, me), 5000);
  const empty = me?.tags.length && !me.superUser
    ? <Empty title="No policies to show">A user with a tag may see only those of the virtual hosts in which it has a permission.</Empty>
    : <Empty title="No policies yet">A policy changes the TTL, limits and dead lettering of live queues. Choose Set policy.</Empty>;
  const columns: Column<ListedPolicy>[] = [
    { title: 'Name', sort: (policy) => policy.name,
      cell: (policy) => <><b className="name">{visible(policy.name)}</b> {policy.operator && <Badge>operator policy</Badge>}</> },
    { title: 'Pattern', cell: (policy) => <code className="name">{visible(policy.pattern)}</code> },
    { title: 'Applies to', sort: targetOf, cell: (policy) => TARGETS.find(([name]) => name === targetOf(policy))?.[1] ?? policy.applyTo },
    numberColumn('Priority', (policy) => policy.priority),
    { title: 'Definition', cell: (policy) => <TableText fields={policy.definition} /> },
    { title: 'Actions', kind: 'actions', cell: (policy) => <PolicyActions host={host} policy={policy} /> },
  ];
  return (
    <MessagingPage section="policies" host={host} actions={<SetPolicy host={host} />}>
      <Loaded polled={polled}>
        {(policies) => (
          <Card>
            <Table label="policies" rows={policies} columns={columns} rowKey={(policy) => `${policy.operator} ${policy.name}`} sortedBy="Name"
              searchText={(policy) => `${policy.name} ${policy.pattern} ${nounOf(policy)}`} empty={empty} />
          </Card>
        )}
      </Loaded>
    </MessagingPage>
  );
}
