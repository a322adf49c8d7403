// The dialog that creates a queue, and its dead-letter queue if that is missing.
import { ApiError, change, read } from '../api';
import { navigate } from '../route';
import { Action, Checkbox, Fields, Input } from '../ui/dialog';
import { parseTable, QueueTable } from '../ui/queue_values';
import { findExchange } from './exchanges';
import { TableField } from './messaging';

const EXCHANGE = 'x-dead-letter-exchange';
const ROUTING_KEY = 'x-dead-letter-routing-key';

/** A queue that the user may not describe counts as present. */
async function isMissing(virtualHost: string, queue: string): Promise<boolean> {
  try {
    await read('QueueService/DescribeQueue', { virtualHost, queue });
    return false;
  } catch (thrown) {
    const { reason } = ApiError.from(thrown);
    if (reason !== 'UNKNOWN_QUEUE' && reason !== 'PERMISSION_DENIED') throw thrown;
    return reason === 'UNKNOWN_QUEUE';
  }
}

/** The broker accepts these mistakes, as RabbitMQ does. */
async function checkArguments(host: string, name: string, settings: QueueTable) {
  const plain = Object.keys(settings).find((key) => !key.startsWith('x-'));
  if (plain !== undefined) {
    throw new ApiError(`The argument ${plain} would have no effect.`, '', { advice: `A queue's arguments begin with x-, as in x-${plain}.` });
  }
  const exchange = settings[EXCHANGE]?.text;
  const key = settings[ROUTING_KEY]?.text;
  const advice = 'Create it first, or use the field Dead-letter queue.';
  if (exchange === '' && key && key !== name && await isMissing(host, key)) {
    throw new ApiError(`The dead-letter queue ${key} does not exist.`, '', { advice });
  }
  // The exchanges that lead into topics are not listed.
  if (exchange && !exchange.startsWith('varve.topic.') && !await findExchange(host, exchange)) {
    throw new ApiError(`There is no dead-letter exchange ${exchange} that this user may describe.`, '', { advice });
  }
}

async function createQueue(host: string, fields: Fields): Promise<string> {
  const name = fields('name');
  const dead = fields('dead');
  const settings = parseTable(fields('arguments'));
  if (dead === name) throw new Error('A queue cannot be its own dead-letter queue.');
  if (dead && (settings[EXCHANGE] || settings[ROUTING_KEY])) throw new Error(`Give either a dead-letter queue, or ${EXCHANGE} and ${ROUTING_KEY}.`);
  await checkArguments(host, name, settings);
  const request = {
    virtualHost: host, queue: name, transient: fields('transient') !== '', autoDelete: fields('auto') !== '',
    arguments: dead ? { ...settings, [EXCHANGE]: { text: '' }, [ROUTING_KEY]: { text: dead } } : settings,
  };
  // The dead-letter queue comes first, so that no dead letter lacks its target, but only for a valid queue.
  const needsTarget = dead !== '' && await isMissing(host, dead);
  if (needsTarget) {
    await change('QueueService/CreateQueue', { ...request, validateOnly: true });
    await change('QueueService/CreateQueue', { virtualHost: host, queue: dead });
  }
  const { created } = await change('QueueService/CreateQueue', request);
  navigate(['queues', name]);
  const outcome = created ? `Created the queue ${name}.` : `The queue ${name} already exists with these settings.`;
  return needsTarget ? `${outcome} Created its dead-letter queue ${dead}.` : outcome;
}

export function CreateQueue({ host }: { host: string }) {
  return (
    <Action label="Create queue" look="primary" title="Create a queue" submit="Create" run={(fields) => createQueue(host, fields)}>
      <Input label="Name" name="name" required maxLength={255} />
      <Input label="Dead-letter queue" name="dead" maxLength={255} placeholder="None"
        hint="It gets the messages that are rejected, expire or reach x-delivery-limit, and is created if it is missing." />
      <TableField label="Arguments" name="arguments" placeholder="x-delivery-limit=5" />
      <Checkbox label="Transient, for clients that declare it with durable=false" name="transient" />
      <Checkbox label="Delete it when its last consumer has gone" name="auto" />
    </Action>
  );
}
