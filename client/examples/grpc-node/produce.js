// Appends each line, KEY<tab>VALUE or VALUE, exactly once to its key's partition: node produce.js ADDRESS TOPIC
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Metadata, status } from '@grpc/grpc-js';
import { connect } from './connect.js';

// Repeats a request while the broker behind the address fails.
async function call(client, method, request) {
  const forward = Metadata.fromHttp2Headers({ 'varve-forward': 'true' });
  for (let attempt = 0; ; attempt++) {
    try {
      return await promisify(client[method]).call(client, request, forward, { deadline: Date.now() + 20_000 });
    } catch (error) {
      if (attempt === 60 || ![status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.INTERNAL].includes(error.code)) throw error;
    }
    await setTimeout(500);
  }
}

async function main(address, topic) {
  const log = connect('LogService', address);
  const { producerId, producerEpoch } = await call(log, 'InitProducer', {});
  let { partitionCount } = (await call(connect('TopicService', address), 'GetTopic', { name: topic })).topic;
  let sequence = 0; // The sequence number makes a retry harmless.
  for await (const line of createInterface({ input: process.stdin })) {
    const tab = line.indexOf('\t');
    const record = { key: tab < 0 ? null : Buffer.from(line.slice(0, tab)), value: Buffer.from(line.slice(tab + 1)) };
    const items = [{ records: { records: [record], producerId, producerEpoch, firstSequence: sequence++ } }];
    const reply = await call(log, 'Produce',
      { topic, items, partitionByKey: true, partitionCount, requiredFeatures: ['partition_by_key'] });
    const [result] = reply.results;
    if (result.error) throw new Error(result.error.message);
    partitionCount = reply.partitionCount;
    console.log(`${result.partition} ${result.baseOffset}`);
  }
}

main(...process.argv.slice(2));
