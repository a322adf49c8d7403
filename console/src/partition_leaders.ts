// Sends requests about a topic's partitions to their leaders, and remembers which partitions failed.
import type { Isolation, Position, Status } from 'wire';
import { ApiError, callAt, sleep } from './api';
import { getTopic, recreatedError } from './cluster';
import { featuresOf } from './time_position';

export const PARTITIONS_PER_CALL = 1000;
export const ATTEMPTS = 4;
export const PAUSE_MS = 700;

export class PartitionLeaders {
  /** The partitions whose last request failed, with the cause. */
  readonly failures = new Map<number, ApiError>();
  private leaders: number[] = [];

  /** Without `chosen`, it covers all partitions. Without `topicId`, it stays with the topic that it finds first. */
  constructor(private readonly topic: string, private readonly chosen?: number, private topicId?: string) {}

  /** Looks the leaders up, and returns the partitions. */
  async find(): Promise<number[]> {
    const { id, partitions } = await getTopic(this.topic);
    this.topicId ??= id;
    if (id !== this.topicId) throw recreatedError(this.topic);
    this.leaders = partitions.map(({ leaderNode }) => leaderNode);
    if (this.chosen === undefined) return partitions.map(({ partition }) => partition);
    if (partitions[this.chosen]) return [this.chosen];
    throw new ApiError(`The topic has no partition ${this.chosen}.`, '', { advice: `Choose one from 0 to ${partitions.length - 1}.` });
  }

  /** A partition that is missing from the answer is in `failures`. */
  async offsets(partitions: Iterable<number>, position: Partial<Position>, isolation: Isolation = 'ISOLATION_READ_UNCOMMITTED') {
    const items = [...partitions].map((partition) => ({ topic: this.topic, partition, position }));
    const requiredFeatures = featuresOf(position);
    const results = await this.askUntilAnswered(items, (node, part) => callAt(node, 'LogService/ListOffsets', { items: part, isolation, requiredFeatures }));
    return new Map(results.map(({ partition, offset }) => [partition, Number(offset)]));
  }

  /** Repeats the items that fail a few times, and returns the results of those that succeed. */
  async askUntilAnswered<Item extends { partition: number }, Result extends { partition: number; error?: Status }>(
    items: Item[], ask: (node: number, part: Item[]) => Promise<{ results: Result[] }>,
  ): Promise<Result[]> {
    const answered = new Map<number, Result>();
    for (let attempt = 0; attempt < ATTEMPTS && answered.size < items.length; attempt++) {
      if (attempt > 0) await sleep(PAUSE_MS).then(() => this.find());
      await this.askOnce(items.filter(({ partition }) => !answered.has(partition)), async (node, part) => {
        for (const result of (await ask(node, part)).results) {
          if (result.error) {
            this.failures.set(result.partition, ApiError.fromStatus(result.error));
          } else {
            this.failures.delete(result.partition);
            answered.set(result.partition, result);
          }
        }
      });
    }
    return [...answered.values()];
  }

  /** A broker that cannot answer now fails only its own partitions. */
  async askOnce<Item extends { partition: number }>(items: Item[], ask: (node: number, part: Item[]) => Promise<void>) {
    const leaderOf = (item: Item) => this.leaders[item.partition] ?? 0;
    await Promise.all([...new Set(items.map(leaderOf))].map(async (node) => {
      const led = items.filter((item) => leaderOf(item) === node);
      for (let first = 0; first < led.length; first += PARTITIONS_PER_CALL) {
        try {
          await ask(node, led.slice(first, first + PARTITIONS_PER_CALL));
        } catch (thrown) {
          const error = ApiError.from(thrown);
          if (error.details.retryable !== 'true') throw error;
          for (const item of led.slice(first)) this.failures.set(item.partition, error);
          return;
        }
      }
    }));
  }
}
