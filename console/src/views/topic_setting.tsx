// The dialog that changes one setting of a topic.
import { useState } from 'react';
import type { Topic, TopicSetting } from 'wire';
import { change, read } from '../api';
import { usePoll } from '../poll';
import { meaning, parseSetting, plainValue, unitHint } from '../setting_values';
import { Checkbox, FormDialog, Input } from '../ui/dialog';
import { Facts, Notice, Unknown } from '../ui/layout';
import { Losses, useLosses } from './topic_losses';

const limitOf = (value: string) => (Number(value) < 0 ? Infinity : Number(value));

export function SettingDialog({ topic, setting, onClose }: { topic: Topic; setting: TopicSetting; onClose: () => void }) {
  const { name } = setting;
  const [typed, setTyped] = useState(setting.value);
  const [unset, setUnset] = useState(false);
  const defaults = usePoll(() => read('TopicService/GetTopicDefaults', {}));
  const byDefault = defaults.data && (defaults.data.settings.find((each) => each.name === name)?.value ?? '');
  const next = unset ? byDefault : plainValue(name, typed);
  const words = (value: string) => meaning(name, value) || value || 'not set';
  const { losses, accepted, discard } = useLosses();
  const loses = losses.length > 0;
  const run = async () => {
    const edit = unset ? { unset: [name] } : { set: [parseSetting(name, typed)] };
    const alterTopic = { name: topic.name, id: topic.id, ...edit };
    if (!await accepted({ alterTopic })) return undefined;
    const altered = await change('TopicService/AlterTopic', alterTopic);
    return `Changed ${name} of ${topic.name} to ${words(altered.topic?.settings.find((each) => each.name === name)?.value ?? '')}.`;
  };
  const shortens = name.startsWith('retention.') && next !== undefined && limitOf(next) < limitOf(setting.value);
  return (
    <FormDialog title={`Change ${name}`} submit={loses ? 'Save and delete records' : 'Save'} danger={loses}
      confirmation={loses ? topic.name : undefined} run={run} onEdit={discard} onClose={onClose}>
      <Input label="Value" value={typed} disabled={unset} hint={unitHint(name)} onChange={(event) => setTyped(event.target.value)} />
      {!setting.isDefault && (
        <Checkbox label="Go back to the default instead" checked={unset} disabled={byDefault === undefined} onChange={(event) => setUnset(event.target.checked)} />
      )}
      <Facts items={[['Now', words(setting.value)], ['Afterwards', next === undefined ? '–' : <b>{words(next)}</b>],
        ['Default', byDefault === undefined ? <Unknown error={defaults.error} /> : words(byDefault)]]} />
      {shortens && !loses && (
        <Notice tone="neutral">The topic will keep only {words(next)} of records{name === 'retention.bytes' && ' in each partition'}.</Notice>
      )}
      <Losses losses={losses} />
    </FormDialog>
  );
}
