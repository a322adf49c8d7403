// The dialog that publishes one message to a queue or an exchange.
import { ApiError, change } from '../api';
import { fromHex, textToBase64, toBase64 } from '../bytes';
import { parseTable } from '../ui/queue_values';
import { Action, Field, Fields, Input, Select } from '../ui/dialog';
import { TableField } from './messaging';

export function PublishAction({ host, queue, exchange }: { host: string; queue?: string; exchange?: string }) {
  const publish = async (fields: Fields) => {
    const message = {
      body: fields('encoding') === 'hex' ? toBase64(fromHex(fields('body'))) : textToBase64(fields('body')),
      routingKey: fields('key'),
      contentType: fields('type').trim(),
      priority: Number(fields('priority')),
      headers: parseTable(fields('headers')),
    };
    const [result] = (await change('QueueService/Send', { virtualHost: host, queue, exchange, messages: [message] })).results;
    if (result?.error) throw ApiError.fromStatus(result.error);
    return `Published the message to ${queue ?? exchange}.`;
  };
  return (
    <Action label="Publish a message" look="primary" title={`Publish a message to ${queue ?? exchange}`} submit="Publish" run={publish}>
      {exchange !== undefined && <Input label="Routing key" name="key" maxLength={255} />}
      <Field label="Body"><textarea name="body" rows={6} spellCheck={false} /></Field>
      <div className="row">
        <Select label="The body is" name="encoding" options={[['text', 'Text'], ['hex', 'Bytes in hex']]} />
        <Input label="Content type" name="type" maxLength={255} placeholder="None" />
        <Input label="Priority" name="priority" type="number" min={0} max={255} placeholder="None" />
      </div>
      <TableField label="Headers" name="headers" />
    </Action>
  );
}
