// The cluster's health, its brokers, and the live charts.
import type { Broker, Mirror } from 'wire';
import { CONNECTION_LOST, Finding, Health, read } from '../api';
import { compact, count, duration, percent, plural, sentence, size, sum, time, visible } from '../format';
import { Polled, usePoll } from '../poll';
import { href } from '../route';
import { LiveChart } from '../ui/chart';
import { Icon } from '../ui/icon';
import { Badge, Card, Clipped, Empty, Loaded, Notice, Page, Tone } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';
import { RebalanceCard } from './rebalance';

const SHOWN_CAUSES = 3;

export function healthSummary({ data, error }: Polled<Health>): { tone: Tone; text: string } | undefined {
  if (error?.reason === 'PERMISSION_DENIED') return undefined;
  if (error) return { tone: 'critical', text: error.reason === CONNECTION_LOST ? 'Not connected' : 'Health unknown' };
  if (!data) return undefined;
  if (data.findingCount === 0) return { tone: 'good', text: 'Healthy' };
  const critical = data.findings.some((finding) => finding.severity === 'critical');
  return { tone: critical ? 'critical' : 'warning', text: plural(data.findingCount, 'problem') };
}

function Cause({ finding }: { finding: Finding }) {
  const namesNode = new RegExp(`^(node|broker) ${finding.node}\\b`).test(finding.cause); // check-allow(error-text): it only omits a repeated label
  return (
    <li>
      {finding.topic && <a className="name" href={href(['topics', finding.topic, 'partitions'])}>{finding.topic}/{finding.partition}</a>}
      {finding.node !== 0 && !namesNode && <b>Node {finding.node}</b>}
      <span>{visible(sentence(finding.cause))}</span>
      {finding.ageMs > 0 && <span className="muted">for {duration(finding.ageMs)}</span>}
    </li>
  );
}

/** The findings with one code, which share their advice. Those about internal topics come last. */
function FindingGroup({ findings }: { findings: Finding[] }) {
  const internal = (finding: Finding) => Number(finding.topic.startsWith('@'));
  const causes = [...findings].sort((a, b) => internal(a) - internal(b)).map((finding, i) => <Cause key={i} finding={finding} />);
  const first = findings[0];
  if (!first) return null;
  return (
    <div className="finding">
      <h3><Badge tone={first.severity === 'note' ? 'neutral' : first.severity}>{first.severity}</Badge><code>{first.code}</code></h3>
      <div>
        <ul>{causes.slice(0, SHOWN_CAUSES)}</ul>
        {causes.length > SHOWN_CAUSES && (
          <details><summary>{count(causes.length - SHOWN_CAUSES)} more</summary><ul>{causes.slice(SHOWN_CAUSES)}</ul></details>
        )}
        <p className="advice"><b>What to do:</b> {first.advice}</p>
      </div>
    </div>
  );
}

/** The findings that follow from the code `cause`, or else from nothing, each with its consequences under it. */
function Findings({ all, cause }: { all: Finding[]; cause?: string }) {
  const shown = all.filter((finding) => finding.causedBy === cause);
  const groups = [...new Set(shown.map((finding) => finding.code))].map((code) => (
    <div key={code}>
      <FindingGroup findings={shown.filter((finding) => finding.code === code)} />
      {!cause && all.some((finding) => finding.causedBy === code) && (
        <div className="consequences" role="group" aria-label={`Consequences of ${code}`}><Findings all={all} cause={code} /></div>
      )}
    </div>
  ));
  return <>{groups}</>;
}

/** The age of the newest restore point. A cluster without a backup shows nothing. Each poll lists the store. */
function BackupAge() {
  const { data } = usePoll(() => read('BackupService/ListRestorePoints', { limit: 1 }), 60_000);
  if (!data?.storeUrl) return null;
  const point = data.points[0];
  const flaw = data.damagedTimesMs.length > 0 ? 'damaged' : data.uncheckedTimesMs.length > 0 ? 'unchecked' : 'partial';
  const age = point && `${duration(Math.max(Date.now() - Number(point.timeMs), 0))} ago${point.complete ? '' : `, ${flaw}`}`;
  return <div><dt>Newest restore point</dt><dd title={point && time(point.timeMs)}>{age ?? 'None yet'}</dd></div>;
}

function HealthCard({ polled, health }: { polled: Polled<Health>; health: Health }) {
  const summary = healthSummary(polled);
  const answered = Object.values(health.brokers);
  return (
    <section className="card health" aria-label="Health">
      <div className="health-head">
        <span className={`emblem ${summary?.tone}`}><Icon name={summary?.tone === 'good' ? 'good' : 'alert'} /></span>
        <div>
          <h2>{summary?.text}</h2>
          {polled.error ? <p className="muted">The cluster's health is not known. The rest of this page is from the last answer.</p> : (
            <p className="muted">
              {answered.length} of {plural(health.cluster.brokers.length, 'broker')} answered
              {health.findingCount === 0 && ', and no problems were found'}.
              {health.findingCount > health.findings.length && ` The first ${count(health.findings.length)} problems are shown.`}
            </p>
          )}
        </div>
        <dl>
          <div><dt>Partitions with a leader</dt><dd>{count(sum(answered, (broker) => broker.leaders))}</dd></div>
          <div><dt>Replicas</dt><dd>{count(sum(answered, (broker) => broker.replicas))}</dd></div>
          <div><dt>Data on disk</dt><dd>{size(sum(answered, (broker) => broker.dataBytes))}</dd></div>
          <BackupAge />
        </dl>
      </div>
      <Findings all={[...health.findings, ...health.notes]} />
      {health.note && <Notice tone="warning">{health.note}</Notice>}
    </section>
  );
}

function BrokerTable({ health, outdated }: { health: Health; outdated: boolean }) {
  const { cluster } = health;
  const told = (broker: Broker) => health.brokers[broker.node];
  const state = (broker: Broker) => {
    if (outdated) return <Badge>unknown</Badge>;
    const { state: now, directoryState } = told(broker) ?? { state: 'unreachable', directoryState: 'ok' };
    return (
      <span className="badges">
        <Badge tone={now === 'serving' ? 'good' : now === 'unreachable' ? 'critical' : 'warning'}>{now}</Badge>
        {directoryState !== 'ok' && <Badge tone="critical">disk {directoryState}</Badge>}
        {broker.leaving && <Badge tone="warning">leaving</Badge>}
        {broker.maintenance && <Badge tone="warning">maintenance</Badge>}
        {broker.node === cluster.controllerNode && <Badge>controller</Badge>}
        {broker.node === cluster.answeringNode && <Badge>this console</Badge>}
      </span>
    );
  };
  const columns: Column<Broker>[] = [
    { title: 'Node', cell: (broker) => <b>{broker.node}</b>, sort: (broker) => broker.node },
    { title: 'State', cell: state },
    ...(cluster.brokers.some(({ rack }) => rack) ? [{ title: 'Rack', cell: (broker: Broker) => <Clipped text={broker.rack} /> }] : []),
    { title: 'gRPC address', kind: 'address', cell: (broker) => <code className="name">{broker.address || '–'}</code> },
    { title: 'Kafka address', kind: 'address', cell: (broker) => <code className="name">{broker.kafkaAddress || '–'}</code> },
    { title: 'Version', cell: (broker) => told(broker)?.version ?? '–' },
    numberColumn('Leaders', (broker) => told(broker)?.leaders),
    numberColumn('Replicas', (broker) => told(broker)?.replicas),
    numberColumn('Data', (broker) => told(broker)?.dataBytes, size),
    numberColumn('Uptime', (broker) => told(broker)?.uptimeMs, duration),
  ];
  const empty = <Empty title="No broker is known yet">This broker is still joining its cluster.</Empty>;
  return <Table label="brokers" rows={cluster.brokers} columns={columns} rowKey={(broker) => broker.node} sortedBy="Node" empty={empty} />;
}

/** A cluster without mirrors shows nothing. Their problems are among the health's findings. */
function MirrorCard() {
  const { data } = usePoll(() => read('MirrorService/ListMirrors', {}), 5000);
  if (!data?.mirrors.length) return null;
  const name = (mirror: Mirror) => mirror.spec?.name ?? '';
  const tone = ({ state }: Mirror) => (state === 'stopped' ? 'critical' : state === 'following' || state === 'promoted' ? 'good' : 'warning');
  const copied = ({ state, copiedRecords, lagRecords }: Mirror) =>
    state === 'copying' || state === 'following' ? 100 - (100 * Number(lagRecords)) / (Number(copiedRecords) + Number(lagRecords) || 1) : undefined;
  const columns: Column<Mirror>[] = [
    { title: 'Mirror', cell: (mirror) => <b className="name">{name(mirror)}</b>, sort: name },
    { title: 'State', cell: (mirror) => <Badge tone={tone(mirror)}>{mirror.state}</Badge> },
    { title: 'Source', cell: (mirror) => <code className="name">{visible(mirror.spec?.servers.join(', ') ?? '')}</code> },
    numberColumn('Topics', (mirror) => mirror.topicCount),
    numberColumn('Copied', copied, percent),
    numberColumn('Offsets behind', (mirror) => mirror.lagRecords),
    numberColumn('Lag', (mirror) => mirror.lagMs, duration),
  ];
  return <Card title="Mirrors"><Table label="mirrors" rows={data.mirrors} columns={columns} rowKey={name} sortedBy="Mirror" empty={null} /></Card>;
}

export function OverviewPage({ health }: { health: Polled<Health> }) {
  if (health.error?.reason === 'PERMISSION_DENIED') {
    return (
      <Page title="Overview">
        <Card>
          <Empty title="The overview needs Describe on the cluster">
            You can still see your <a href="#/topics">topics</a>, <a href="#/groups">groups</a> and <a href={href(['queues'])}>queues</a>.
          </Empty>
        </Card>
      </Page>
    );
  }
  return (
    <Page title="Overview">
      <Loaded polled={health}>
        {(data) => (
          <>
            <HealthCard polled={health} health={data} />
            <RebalanceCard />
            <div className="columns">
              <LiveChart title="Records per second" lines={[['In', 'recordsIn'], ['Out', 'recordsOut']]} show={compact} top={10} />
              <LiveChart title="Throughput" lines={[['In', 'bytesIn'], ['Out', 'bytesOut']]} show={(rate) => `${size(rate)}/s`} top={1024} bytes />
              <LiveChart title="Produce latency" lines={[['p50', 'p50'], ['p99', 'p99']]} show={duration} />
              <LiveChart title="Disk used" lines={data.cluster.brokers.map(({ node }) => [`Node ${node}`, `disk ${node}`])} show={percent} top={100} />
            </div>
            <Card title="Brokers"><BrokerTable health={data} outdated={health.error !== undefined} /></Card>
            <MirrorCard />
          </>
        )}
      </Loaded>
    </Page>
  );
}
