// Questions whose answer is spread over the brokers.
import type { ClientConnection, GroupSummary, PartitionStatus, Topic, ThrottledClient, TransactionSummary } from 'wire';
import { allPages, ApiError, callAt, read } from './api';

export interface Survey<T> {
  items: T[];
  /** The brokers that did not answer. */
  silent: number[];
}

/** Fails only if no broker answers. */
async function askEveryBroker<T>(ask: (node: number) => Promise<T[]>): Promise<Survey<T>> {
  const nodes = (await read('ClusterService/GetCluster', {})).brokers.map((broker) => broker.node);
  const results = await Promise.allSettled(nodes.map(ask));
  const silent = nodes.filter((_, i) => results[i]?.status === 'rejected');
  if (silent.length === nodes.length && results[0]?.status === 'rejected') throw results[0].reason;
  return { items: results.flatMap((result) => (result.status === 'fulfilled' ? result.value : [])), silent };
}

/** During a failover, two brokers may list the same item. */
function distinct<T>(survey: Survey<T>, key: (item: T) => string): Survey<T> {
  return { ...survey, items: [...new Map(survey.items.map((item) => [key(item), item])).values()] };
}

export async function listGroups(): Promise<Survey<GroupSummary>> {
  const survey = await askEveryBroker(async (node) =>
    (await allPages((pageToken) => callAt(node, 'GroupService/ListGroups', { pageToken })))
      .flatMap((page) => page.groups));
  return distinct(survey, (group) => group.group);
}

export async function listTransactions(): Promise<Survey<TransactionSummary>> {
  const survey = await askEveryBroker(async (node) =>
    (await allPages((pageToken) => callAt(node, 'TransactionService/ListTransactions', { pageToken })))
      .flatMap((page) => page.transactions));
  return distinct(survey, (transaction) => transaction.transactionalId);
}

export async function listConnections(): Promise<Survey<ClientConnection> & { throttled: ThrottledClient[] }> {
  const { items: pages, silent } = await askEveryBroker((node) =>
    allPages((pageToken) => callAt(node, 'SecurityService/ListConnections', { pageToken })));
  return { items: pages.flatMap((page) => page.connections), throttled: pages.flatMap((page) => page.throttled), silent };
}

/** What the leaders say about a topic's partitions, by partition. */
export async function describeLeaders(topic: string): Promise<Map<number, PartitionStatus>> {
  const survey = await askEveryBroker(async (node) =>
    (await allPages((pageToken) => callAt(node, 'ClusterService/DescribePartitions', { topic, pageToken })))
      .flatMap((page) => page.partitions.filter((status) => status.role === 'leader')));
  // Of two leaders, the one with the later term counts.
  survey.items.sort((a, b) => Number(a.term) - Number(b.term));
  return new Map(survey.items.map((status) => [status.partition, status]));
}

export async function getTopic(name: string, node = 0): Promise<Topic> {
  const { topic } = await callAt(node, 'TopicService/GetTopic', { name });
  if (!topic) throw new Error('The broker described no topic.');
  return topic;
}

export const recreatedError = (topic: string) => new ApiError(`The topic ${topic} was deleted and created again meanwhile.`);

export interface MeasuredTopic extends Topic {
  /** The partitions whose offsets and size no broker told. */
  unmeasured: Set<number>;
}

/** The answering broker may miss a leader that works, so the other replicas get a second to claim the lead. */
async function findMissedLeaders(topic: Topic): Promise<void> {
  const nodes = new Set(topic.partitions.flatMap(({ leaderNode, replicaNodes }) => (leaderNode === 0 ? replicaNodes : [])));
  if (nodes.size === 0) return;
  const late = new Promise<undefined>((resolve) => { setTimeout(() => resolve(undefined), 1000); });
  await Promise.allSettled([...nodes].map(async (node) => {
    for (const told of (await Promise.race([getTopic(topic.name, node), late]))?.partitions ?? []) {
      if (told.leaderNode === node && topic.partitions[told.partition]?.leaderNode === 0) topic.partitions[told.partition] = told;
    }
  }));
}

/** A broker knows the offsets and sizes of its own replicas only, so leaders are asked for the rest. */
export async function measureTopic(name: string): Promise<MeasuredTopic> {
  const [topic, cluster] = await Promise.all([getTopic(name), read('ClusterService/GetCluster', {})]);
  await findMissedLeaders(topic);
  const elsewhere = topic.partitions.filter(({ replicaNodes }) => !replicaNodes.includes(cluster.answeringNode));
  const unmeasured = new Set(elsewhere.map(({ partition }) => partition));
  const leaders = new Set(elsewhere.map(({ leaderNode }) => leaderNode).filter((node) => node !== 0));
  await Promise.allSettled([...leaders].map(async (node) => {
    for (const told of (await getTopic(name, node)).partitions) {
      if (told.leaderNode === node && unmeasured.delete(told.partition)) topic.partitions[told.partition] = told;
    }
  }));
  return { ...topic, unmeasured };
}
