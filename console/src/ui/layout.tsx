// The parts that every page is made of.
import { ReactNode, useEffect } from 'react';
import type { ApiError } from '../api';
import { sentence, visible } from '../format';
import { useSeesEverything } from '../identity';
import type { Polled } from '../poll';
import { href } from '../route';

export type Tone = 'good' | 'warning' | 'critical' | 'neutral';
type Children = { children?: ReactNode };

export function Page(props: Children & { title: string; parent?: string; badge?: ReactNode; actions?: ReactNode }) {
  const title = visible(props.title);
  useEffect(() => {
    document.title = `${title} · varve`;
  }, [title]);
  return (
    <>
      <header className="page-head">
        <div>
          {props.parent && <a className="parent" href={href([props.parent])}>{sentence(props.parent)}</a>}
          <div className="title"><h1>{title}</h1>{props.badge}</div>
        </div>
        <div className="actions">{props.actions}</div>
      </header>
      {props.children}
    </>
  );
}

export function Card(props: Children & { title?: string; actions?: ReactNode }) {
  return (
    <section className="card" aria-label={props.title}>
      {props.title && <header><h2>{props.title}</h2><div className="actions">{props.actions}</div></header>}
      {props.children}
    </section>
  );
}

export function Stats({ items }: { items: [label: string, value: ReactNode][] }) {
  return (
    <dl className="stats">
      {items.map(([label, value]) => <div key={label}><dt>{label}</dt><dd>{value}</dd></div>)}
    </dl>
  );
}

export function Facts({ items }: { items: [label: string, value: ReactNode][] }) {
  return (
    <dl className="facts">
      {items.map(([label, value], i) => <div key={i}><dt>{visible(label)}</dt><dd>{value}</dd></div>)}
    </dl>
  );
}

export function Badge({ tone = 'neutral', children }: Children & { tone?: Tone }) {
  return <span className={`badge ${tone}`}>{children}</span>;
}

/** A link to the page of a topic, group, transaction, queue or exchange. */
export function NameLink({ section, name }: { section: string; name: string }) {
  return <a className="name" href={href([section, name])}>{visible(name)}</a>;
}

/** A name that may be long or absent. */
export function Clipped({ text }: { text: string }) {
  return text ? <span className="clipped" title={visible(text)}>{visible(text)}</span> : <span className="muted">–</span>;
}

export function Tabs({ base, tabs, current }: { base: string[]; tabs: [string, string][]; current: string }) {
  return (
    <nav className="tabs" aria-label="Views">
      {tabs.map(([name, label]) => (
        <a key={name} href={href([...base, name])} aria-current={name === current ? 'page' : undefined}>{label}</a>
      ))}
    </nav>
  );
}

export function Empty({ title, command, children }: Children & { title: string; command?: string }) {
  return (
    <div className="empty">
      <strong>{title}</strong>
      <p>{children}</p>
      {command && <code>{command}</code>}
    </div>
  );
}

/** An empty list. It shows `children`, which say that there are no items, only if nothing can have hidden one. */
export function NoneListed({ what, silent = [], children }: Children & { what: string; silent?: number[] }) {
  const seesEverything = useSeesEverything();
  if (silent.length > 0) return <Empty title={`No ${what} to show`}>The brokers that answered have none. The others may have some.</Empty>;
  return seesEverything ? <>{children}</> : <Empty title={`No ${what} to show`}>The list has only those that this user may describe.</Empty>;
}

export function Notice({ tone, children }: Children & { tone: Tone }) {
  return <div className={`notice ${tone}`} role={tone === 'critical' ? 'alert' : 'status'}>{children}</div>;
}

/** `changing`: the request was a change, whose outcome may be unknown. */
export function Failure({ error, changing = false, children }: Children & { error: ApiError; changing?: boolean }) {
  let advice = error.details.advice;
  if (changing && error.details.outcome === 'UNKNOWN') {
    advice = 'The change may have been made. Check that before you try again.';
  } else if (error.reason === 'DEADLINE_EXCEEDED') {
    advice = 'A broker is slow or down. The overview shows which.';
  }
  return (
    <Notice tone="critical">
      <strong>{visible(sentence(error.message))}</strong>
      <span>{advice} {children}</span>
    </Notice>
  );
}

/** Shows the latest answer, and above it why a newer one is missing. */
export function Loaded<T>({ polled, children }: { polled: Polled<T>; children: (data: T) => ReactNode }) {
  const { data, error } = polled;
  return (
    <>
      {error && <Failure error={error}>{data !== undefined && 'The page shows the last answer and keeps trying.'}</Failure>}
      {data !== undefined && children(data)}
      {data === undefined && !error && <p className="loading" role="status">Loading…</p>}
    </>
  );
}

export function SilentBrokers({ nodes, what }: { nodes: number[]; what: string }) {
  if (nodes.length === 0) return null;
  return (
    <Notice tone="warning">
      <span>
        Node {nodes.join(', ')} did not answer, so {what} may be missing until another broker takes over.
        The <a href="#/">overview</a> says more.
      </span>
    </Notice>
  );
}

/** A value that is still loading, or could not be loaded. */
export function Unknown({ error }: { error?: ApiError }) {
  return <span className="muted" title={error?.message}>{error ? 'unknown' : '…'}</span>;
}
