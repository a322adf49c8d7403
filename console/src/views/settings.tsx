// The broker settings that hold for the whole cluster.
import { useState } from 'react';
import type { ClusterSetting, ClusterSettingChange } from 'wire';
import { change, read } from '../api';
import { usePoll } from '../poll';
import { Checkbox, DialogButton, FormDialog, Input, usePreview } from '../ui/dialog';
import { Badge, Card, Facts, Loaded, Notice, Page } from '../ui/layout';
import { Column, Table } from '../ui/table';

const words = (value: string) => value || 'empty';

function ClusterSettingDialog({ setting, onClose }: { setting: ClusterSetting; onClose: () => void }) {
  const { name } = setting;
  const [typed, setTyped] = useState(setting.value);
  const [unset, setUnset] = useState(false);
  const { preview, load, discard } = usePreview<ClusterSettingChange[]>();
  const risks = preview ?? [];
  const risky = risks.length > 0;
  const run = async () => {
    const edit = unset ? { unset: [name] } : { set: [{ name, value: typed }] };
    if (!risky) {
      const answer = read('ClusterService/AlterClusterSettings', { ...edit, validateOnly: true })
        .then((reply) => reply.changes.filter((each) => each.risk));
      await load(answer);
      if ((await answer).length > 0) return undefined;
    }
    const altered = await change('ClusterService/AlterClusterSettings', edit);
    return `${name} is ${words(altered.settings.find((each) => each.name === name)?.value ?? '')} now.`;
  };
  return (
    <FormDialog title={`Change ${name}`} submit={risky ? 'Save anyway' : 'Save'} danger={risky}
      confirmation={risky ? name : undefined} run={run} onEdit={discard} onClose={onClose}>
      <p>{setting.description}</p>
      <Input label="Value" value={typed} disabled={unset} hint={`Allowed is ${setting.allowed}.`} onChange={(event) => setTyped(event.target.value)} />
      {setting.source !== 'SOURCE_DEFAULT' && (
        <Checkbox label="Go back to the value in all brokers’ files, or else to the default" checked={unset} onChange={(event) => setUnset(event.target.checked)} />
      )}
      <Facts items={[['Now', words(setting.value)], ['Default', words(setting.defaultValue)]]} />
      {risks.map((each) => (
        <Notice key={each.name} tone="warning"><strong>Changing {each.name} from {each.oldValue} to {each.newValue} {each.risk}.</strong></Notice>
      ))}
    </FormDialog>
  );
}

function Source({ setting }: { setting: ClusterSetting }) {
  if (setting.source === 'SOURCE_OPERATOR') return <Badge tone="good">set by an operator</Badge>;
  return <span className="muted">{setting.source === 'SOURCE_FILES' ? 'the brokers’ files' : 'default'}</span>;
}

const COLUMNS: Column<ClusterSetting>[] = [
  { title: 'Setting', cell: (setting) => <code>{setting.name}</code> },
  { title: 'Value', cell: (setting) => <code className="name">{setting.value || '–'}</code> },
  { title: 'Source', cell: (setting) => <Source setting={setting} /> },
];
const ACTIONS: Column<ClusterSetting> = {
  title: 'Actions',
  kind: 'actions',
  cell: (setting) => (
    <DialogButton label="Edit" look="small" about={`Edit: Change ${setting.name}`}>
      {(close) => <ClusterSettingDialog setting={setting} onClose={close} />}
    </DialogButton>
  ),
};

function Difference({ setting }: { setting: ClusterSetting }) {
  const files = setting.differing.map((file) => `${words(file.value)} on broker ${file.node}`).join(', ');
  const effect = setting.name.startsWith('security.') ? 'A broker enforces the stricter of the two.' : 'The cluster’s value acts.';
  return (
    <Notice tone="warning">
      <p><code>{setting.name}</code> is {words(setting.value)} in the cluster, but the configuration says {files}. {effect} Change it here, or remove it there.</p>
    </Notice>
  );
}

export function SettingsPage() {
  const polled = usePoll(() => read('ClusterService/GetClusterSettings', {}));
  return (
    <Page title="Cluster settings">
      <Loaded polled={polled}>
        {({ settings, stored }) => (
          <>
            {!stored && <Notice tone="neutral"><p>Until the upgrade is finalized, each broker has its own values. These are this broker’s.</p></Notice>}
            {settings.filter((setting) => setting.differing.length > 0).map((setting) => <Difference key={setting.name} setting={setting} />)}
            <Card>
              <Table label="settings" rows={settings} columns={stored ? [...COLUMNS, ACTIONS] : COLUMNS} rowKey={(setting) => setting.name}
                searchText={(setting) => setting.name} empty={null} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
