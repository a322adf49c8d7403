// The points of the charts. They are collected in the page, and the brokers keep no history.
import type { Sample } from './api';
import { sum } from './format';

export interface Point {
  x: number;
  y: number;
}

const KEPT_MS = 15 * 60_000;
const series = new Map<string, Point[]>();

export const pointsOf = (name: string): Point[] => series.get(name) ?? [];

/** A value of NaN leaves a gap in the line. */
export function addPoint(name: string, y: number) {
  const x = Date.now();
  series.set(name, [...pointsOf(name).filter((point) => point.x > x - KEPT_MS), { x, y }]);
}

/** Interpolates within the bucket, as Prometheus does. NaN without any observation. */
function quantile(counts: number[], firstBound: number, share: number): number {
  let rank = share * sum(counts, (observed) => observed);
  for (const [bucket, observed] of counts.entries()) {
    if (observed > 0 && rank <= observed) {
      const lower = bucket === 0 ? 0 : firstBound * 2 ** (bucket - 1);
      return lower + (firstBound * 2 ** bucket - lower) * (rank / observed);
    }
    rank -= observed;
  }
  return NaN;
}

let previous: Record<string, Sample> = {};

/** Adds the cluster's rates since the previous call, and each broker's use of its disk. */
export function addSamples(samples: Record<string, Sample>) {
  const steps = Object.entries(samples).flatMap(([node, now]) => {
    const before = previous[node];
    return before && now.clockMs > before.clockMs ? [{ before, now }] : [];
  });
  previous = samples;
  for (const [node, { diskFree, diskTotal }] of Object.entries(samples)) {
    addPoint(`disk ${node}`, 100 * (1 - diskFree / diskTotal));
  }
  const first = steps[0]?.now;
  if (!first) return;
  // A counter falls when its broker restarts or a topic is deleted.
  for (const counter of ['recordsIn', 'recordsOut', 'bytesIn', 'bytesOut'] as const) {
    addPoint(counter, sum(steps, ({ before, now }) =>
      (1000 * Math.max(0, now[counter] - before[counter])) / (now.clockMs - before.clockMs)));
  }
  const counts = first.produceCounts.map((_, bucket) => sum(steps, ({ before, now }) =>
    Math.max(0, (now.produceCounts[bucket] ?? 0) - (before.produceCounts[bucket] ?? 0))));
  addPoint('p50', quantile(counts, first.firstBucketMs, 0.5));
  addPoint('p99', quantile(counts, first.firstBucketMs, 0.99));
}
