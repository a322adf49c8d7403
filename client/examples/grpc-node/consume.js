// Prints each record of a topic at least once, as a member of a group: node consume.js ADDRESS TOPIC GROUP
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Metadata, status } from '@grpc/grpc-js';
import { connect } from './connect.js';

const print = promisify(process.stdout.write).bind(process.stdout);

async function main(address, topic, group) {
  const groups = connect('GroupService', address);
  for (; ; await sleep(500)) {
    const call = groups.ConsumeGroup(Metadata.fromHttp2Headers({ 'varve-heartbeats': 'true' }));
    call.write({ open: { group, subscription: { topics: [topic] } } });
    const heartbeats = setInterval(() => call.write({}), 5000); // They stop if your work blocks the event loop.
    const unanswered = setTimeout(() => call.cancel(), 25_000); // nginx notices a hung broker only after its first reply.
    try {
      for await (const reply of call) {
        clearTimeout(unanswered);
        if (reply.gap || reply.warning) console.error((reply.gap ?? reply.warning).message);
        const lines = reply.records.map((record) => `${reply.partition} ${record.offset} ${record.value ?? ''}\n`);
        await print(lines.join(''));
        call.write({ processed: [reply.id] }); // The broker commits only after this.
      }
    } catch (error) { // The broker behind the address may have failed.
      if (![status.UNAVAILABLE, status.INTERNAL, status.ABORTED, status.CANCELLED].includes(error.code)) throw error;
      console.error('calling again:', error.details);
    } finally {
      clearTimeout(unanswered);
      clearInterval(heartbeats);
    }
  }
}

main(...process.argv.slice(2));
