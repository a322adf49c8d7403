// What the pages of queues, exchanges, consumers, policies and virtual hosts share.
import { ReactNode, useEffect, useRef } from 'react';
import { read } from '../api';
import { visible } from '../format';
import { refreshAll, usePoll } from '../poll';
import { QueueTable, TABLE_HINT, tableText, valueText } from '../ui/queue_values';
import { navigate } from '../route';
import { Field } from '../ui/dialog';
import { Badge, Page, Tabs } from '../ui/layout';

const TABS: [string, string][] = [
  ['queues', 'Queues'], ['exchanges', 'Exchanges'], ['consumers', 'Consumers'], ['policies', 'Policies'], ['vhosts', 'Virtual hosts'],
];

/** The parameter of a link that leads into a virtual host. */
export const into = (host: string) => ({ vhost: host === '/' ? '' : host });

/** The names of the virtual hosts that the user may see, with `current` among them. */
export function useVirtualHosts(current: string): string[] {
  const listed = usePoll(() => read('QueueAdminService/ListVirtualHosts', {}), 10_000).data?.virtualHosts ?? [];
  const names = listed.map(({ name }) => name);
  return names.includes(current) ? names : [...names, current];
}

function HostChooser({ section, host }: { section: string; host: string }) {
  return (
    <label className="chooser">
      Virtual host
      <select aria-label="Virtual host" value={host} onChange={(event) => navigate([section], into(event.target.value))}>
        {useVirtualHosts(host).map((name) => <option key={name} value={name}>{visible(name)}</option>)}
      </select>
    </label>
  );
}

/** One of the lists. Without `host`, it is about all virtual hosts. */
export function MessagingPage(props: { section: string; host?: string; actions?: ReactNode; children: ReactNode }) {
  const { section, host } = props;
  const loadedHost = useRef(host);
  useEffect(() => {
    if (loadedHost.current !== host) refreshAll();
    loadedHost.current = host;
  }, [host]);
  return (
    <Page title={TABS.find(([name]) => name === section)?.[1] ?? section}
      actions={<>{host !== undefined && <HostChooser section={section} host={host} />}{props.actions}</>}>
      <Tabs base={[]} tabs={TABS} current={section} />
      {props.children}
    </Page>
  );
}

export function Badges({ labels }: { labels: unknown[] }) {
  return <span className="badges">{labels.map((label) => typeof label === 'string' && label !== '' && <Badge key={label}>{label}</Badge>)}</span>;
}

export const hostLabel = (host: string) => host !== '/' && `virtual host ${visible(host)}`;

/** Tells a dialog's reader which of several things of one name is meant. */
export function InHost({ name, host }: { name: string; host: string }) {
  return <><b className="name">{visible(name)}</b> in the virtual host <b className="name">{visible(host)}</b></>;
}

export function TableText({ fields }: { fields: QueueTable }) {
  return <code className="name">{Object.keys(fields).length > 0 && tableText(fields)}</code>;
}

export const tableFacts = (fields: QueueTable) =>
  Object.entries(fields).sort().map(([name, value]): [string, ReactNode] => [name, <code>{valueText(value)}</code>]);

/** A field for parseTable. */
export function TableField(props: { label: string; name: string; placeholder?: string; initial?: string; required?: boolean }) {
  return (
    <Field label={props.label} hint={TABLE_HINT}>
      <textarea name={props.name} rows={3} spellCheck={false} placeholder={props.placeholder} defaultValue={props.initial} required={props.required} />
    </Field>
  );
}
