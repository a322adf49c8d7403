// The dialog that produces one record.
import type { Topic } from 'wire';
import { ApiError, atLeader, callAt } from '../api';
import { fromHex, textToBase64, toBase64 } from '../bytes';
import { Action, Field, Fields, Input, parsePairs, Select } from '../ui/dialog';
import { parseText } from '../ui/queue_values';
import { settingOf } from './topics';

const ENCODINGS: [string, string][] = [['text', 'Text'], ['hex', 'Bytes in hex'], ['null', 'Null (a tombstone)']];

/** Fired on the window, so that a list of records is read again. */
export const RECORDS_CHANGED_EVENT = 'varve-records-changed';

function valueOf(fields: Fields): string | undefined {
  if (fields('encoding') === 'null') return undefined;
  return fields('encoding') === 'hex' ? toBase64(fromHex(fields('value'))) : textToBase64(fields('value'));
}

async function produce(topic: string, fields: Fields): Promise<string> {
  const record = {
    key: fields('key') === '' ? undefined : textToBase64(fields('key')),
    value: valueOf(fields),
    headers: parsePairs(fields('headers')).map(([key, value]) => ({ key, value: textToBase64(parseText(value)) })),
  };
  let partition = fields('partition') === '' ? undefined : Number(fields('partition'));
  const result = await atLeader(async (node) => {
    const items = [{ partition, records: { records: [record] } }];
    const [answer] = (await callAt(node, 'LogService/Produce', { topic, items }, 15_000)).results;
    // The first broker chooses the partition, and names its leader.
    partition = answer?.partition;
    if (answer?.error) throw ApiError.fromStatus(answer.error);
    return answer;
  });
  window.dispatchEvent(new Event(RECORDS_CHANGED_EVENT));
  return `Produced the record to partition ${result?.partition} at offset ${result?.baseOffset}.`;
}

export function ProduceAction({ topic }: { topic: Topic }) {
  return (
    <Action label="Produce a record" look="primary" title={`Produce a record to ${topic.name}`} submit="Produce" run={(fields) => produce(topic.name, fields)}>
      <div className="row">
        <Input label="Key" name="key" placeholder="None" />
        <Input label="Partition" name="partition" type="number" min={0} max={topic.partitionCount - 1} placeholder="By the key" />
      </div>
      <Field label="Value"><textarea name="value" rows={6} spellCheck={false} /></Field>
      <Select label="The value is" name="encoding" options={ENCODINGS} initial={settingOf(topic, 'value.format') === 'msgpack' ? 'hex' : 'text'} />
      <Field label="Headers" hint="One name=value on each line. Double quotes around a value are not stored."><textarea name="headers" rows={2} spellCheck={false} /></Field>
    </Action>
  );
}
