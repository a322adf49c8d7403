// Loads the protos at run time, so Node needs no generated code.
import { fileURLToPath } from 'node:url';
import grpc from '@grpc/grpc-js';
import loader from '@grpc/proto-loader';

const includeDirs = [fileURLToPath(new URL('../../../proto', import.meta.url))];
const files = ['group', 'log', 'topic'].map((name) => `varve/v1/${name}.proto`);
// 64-bit ids do not fit into a JavaScript number, so they stay strings.
const api = grpc.loadPackageDefinition(loader.loadSync(files, { includeDirs, longs: String, defaults: true })).varve.v1;

export const connect = (service, address) => new api[service](address, grpc.credentials.createInsecure(), {
  'grpc.keepalive_time_ms': 20_000, // The broker's host can vanish.
  'grpc.max_receive_message_length': 64 << 20,
});
