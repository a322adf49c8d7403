// The progress of rebalancing, as the controller reports it.
import type { ReplicaMove } from 'wire';
import { read } from '../api';
import { count, duration, plural, size } from '../format';
import { usePoll } from '../poll';
import { href } from '../route';
import { Badge, Card, Notice, Stats } from '../ui/layout';
import { Column, numberColumn, Table } from '../ui/table';

const SHOWN_MOVES = 10;

const nameOf = (move: ReplicaMove) => `${move.topic}/${move.partition}`;
const MOVE_COLUMNS: Column<ReplicaMove>[] = [
  { title: 'Partition', cell: (move) => <a className="name" href={href(['topics', move.topic, 'partitions'])}>{nameOf(move)}</a> },
  { title: 'From', cell: (move) => move.fromNodes.join(', ') },
  { title: 'To', cell: (move) => move.toNodes.join(', ') },
  { title: 'Reason', cell: (move) => move.reason.replace('_', ' ') },
  { title: 'State', cell: (move) => (move.active ? 'moving' : 'planned') },
  numberColumn('Size', (move) => move.bytes, size),
  numberColumn('Copied', (move) => (move.active ? move.copiedBytes : undefined), size),
];

/** A balanced cluster shows nothing, unless rebalancing is paused. Neither does one without a controller. */
export function RebalanceCard() {
  const { data, error } = usePoll(() => read('ClusterService/Rebalance', { dryRun: true }));
  if (!data || error) return null;
  const moves = Number(data.activeMoves) + Number(data.plannedMoves);
  const repairs = Number(data.waitingRepairs);
  if (moves + repairs + data.obstacles.length === 0 && !data.paused) return null;
  const copied = Number(data.copiedBytes);
  const total = copied + Number(data.remainingBytes);
  const state = data.paused ? 'paused' : moves === 0 ? 'waiting' : data.running || Number(data.activeMoves) > 0 ? 'running' : 'not started';
  const left = data.remainingSeconds && !data.paused ? `about ${duration(1000 * Math.max(Number(data.remainingSeconds), 1))}` : '–';
  return (
    <Card title="Rebalancing" actions={<Badge tone={state === 'running' ? 'good' : 'warning'}>{state}</Badge>}>
      {moves > 0 && (
        <>
          <Stats items={[
            ['Moving', count(data.activeMoves)], ['Planned', count(data.plannedMoves)], ['Time left', left],
            ['Limit per broker', Number(data.rate) > 0 ? `${size(data.rate)}/s` : 'None'],
          ]} />
          {total > 0 && (
            <div className="progress">
              <progress aria-label="Bytes copied" value={copied / total} />
              <span><b>{size(copied)}</b> of {size(total)} copied</span>
            </div>
          )}
          <Table label="moves" rows={data.moves.slice(0, SHOWN_MOVES)} columns={MOVE_COLUMNS} rowKey={nameOf} empty={null} />
        </>
      )}
      {data.paused && <Notice tone="warning"><p>Rebalancing is paused. Continue it with <code>varve cluster rebalance --resume</code>.</p></Notice>}
      {state === 'not started' && <Notice tone="warning"><p>Start these moves with <code>varve cluster rebalance</code>.</p></Notice>}
      {data.obstacles.map((obstacle) => <Notice key={obstacle} tone="warning">Held up: {obstacle}.</Notice>)}
      {repairs > 0 && <Notice tone="warning">The repair of {plural(repairs, 'partition')} waits for disk space.</Notice>}
    </Card>
  );
}
