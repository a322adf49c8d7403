// The notice on a group's page about the open transactions that hold the group back.
import type { GroupPartition } from 'wire';
import { describeLeaders, listTransactions } from '../cluster';
import { duration, plural } from '../format';
import { usePoll } from '../poll';
import { NameLink, Notice } from '../ui/layout';

const MOST_TOPICS_CHECKED = 20;
// Shorter transactions are a producer's normal work.
const LEAST_AGE_MS = 5000;

interface Holder {
  id: string;
  ageMs: number;
  partitions: number;
}

/** For each of the group's lagging partitions that has an open transaction, the producer of the oldest one. */
async function findHoldingProducers(partitions: GroupPartition[]): Promise<string[]> {
  const lagging = partitions.flatMap(({ committed, lagMs }) => (committed && Number(lagMs ?? 0) >= LEAST_AGE_MS ? [committed] : []));
  const producers: string[] = [];
  for (const topic of [...new Set(lagging.map((row) => row.topic))].slice(0, MOST_TOPICS_CHECKED)) {
    const leaders = await describeLeaders(topic);
    for (const row of lagging) {
      const producer = row.topic === topic ? leaders.get(row.partition)?.holdingProducerId : undefined;
      if (producer !== undefined) producers.push(producer);
    }
  }
  return producers;
}

async function findHolders(partitions: GroupPartition[]): Promise<Holder[]> {
  const producers = await findHoldingProducers(partitions);
  if (producers.length === 0) return [];
  const { items } = await listTransactions();
  return items
    .filter(({ producerId, begunMs }) => begunMs !== '0' && producers.includes(producerId))
    .map(({ transactionalId, producerId, begunMs }) => ({
      id: transactionalId,
      ageMs: Date.now() - Number(begunMs),
      partitions: producers.filter((producer) => producer === producerId).length,
    }))
    .filter(({ ageMs }) => ageMs >= LEAST_AGE_MS);
}

export function HoldingTransactions({ partitions }: { partitions: GroupPartition[] }) {
  const { data, error } = usePoll(() => findHolders(partitions));
  if (error || !data?.length) return null;
  return (
    <Notice tone="warning">
      <strong>An open transaction holds this group back</strong>
      {data.map((holder) => (
        <span key={holder.id}>
          <NameLink section="transactions" name={holder.id} /> has been open for {duration(holder.ageMs)} in {plural(holder.partitions, 'partition')} of this group.
        </span>
      ))}
      <span>Members that read only committed records wait there until it ends.</span>
    </Notice>
  );
}
