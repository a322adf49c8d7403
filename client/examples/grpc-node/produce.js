// Appends each line, KEY<tab>VALUE or VALUE, exactly once to its key's partition: node produce.js ADDRESS TOPIC
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { status } from '@grpc/grpc-js';
import { connect } from './connect.js';

const TRANSIENT = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.INTERNAL, status.CANCELLED];

// Repeats the unchanged request while a broker fails. Returns only a reply whose results have all succeeded.
async function call(client, method, request) {
  for (let attempt = 0; ; attempt++) {
    try {
      const reply = await promisify(client[method]).call(client, request, { deadline: Date.now() + 20_000 });
      const failure = reply.results?.find((result) => result.error)?.error;
      if (failure) throw Object.assign(new Error(failure.message), { code: failure.code });
      return reply;
    } catch (error) {
      if (attempt === 60 || !TRANSIENT.includes(error.code)) throw error;
    }
    await setTimeout(500);
  }
}

// Returns a function that sends records. Await it before the next call. If it throws, some may be in the log.
async function producer(address, topic) {
  const log = connect('LogService', address);
  const { producerId, producerEpoch } = await call(log, 'InitProducer', {});
  let { partitionCount } = (await call(connect('TopicService', address), 'GetTopic', { name: topic })).topic;
  let sequence = 0;
  return async (records) => {
    const items = [{ records: { records, producerId, producerEpoch, firstSequence: sequence } }];
    sequence += records.length; // Each record uses a sequence, also if the call fails.
    const reply = await call(log, 'Produce', { topic, items, partitionByKey: true, partitionCount });
    partitionCount = reply.partitionCount;
    return reply.results;
  };
}

async function main(address, topic) {
  const send = await producer(address, topic);
  for await (const line of createInterface({ input: process.stdin })) {
    const tab = line.indexOf('\t');
    const record = { key: tab < 0 ? null : Buffer.from(line.slice(0, tab)), value: Buffer.from(line.slice(tab + 1)) };
    const results = await send([record]); // For speed, send many at a time.
    for (const result of results) console.log(`${result.partition} ${result.baseOffset}`);
  }
}

main(...process.argv.slice(2));
