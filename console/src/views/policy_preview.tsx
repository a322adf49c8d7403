// The form for a change of a policy, which asks again if the broker's preview finds a loss.
import type { PreviewPoliciesReply } from 'wire';
import { ApiError, atLeader, callAt, Request } from '../api';
import { count, plural, sentence, visible } from '../format';
import { DialogButton, Fields, FormDialog, FormProps, usePreview } from '../ui/dialog';
import { Notice } from '../ui/layout';

export type PolicyChange = Request<'QueueAdminService/PreviewPolicies'>;

// The broker itself waits five seconds for a silent leader of queues.
const PREVIEW_TIMEOUT_MS = 30_000;
const SHOWN_QUEUES = 20;

async function previewOf(change: PolicyChange): Promise<PreviewPoliciesReply> {
  try {
    return await atLeader((node) => callAt(node, 'QueueAdminService/PreviewPolicies', change, PREVIEW_TIMEOUT_MS));
  } catch (thrown) {
    const { message, reason, details } = ApiError.from(thrown);
    throw new ApiError(message, reason, { ...details, outcome: 'NOT_APPLIED' });
  }
}

function headline({ dropped, atRisk }: PreviewPoliciesReply): string {
  const later = Number(atRisk) > 0 ? plural(atRisk, 'message') : 'messages';
  if (Number(dropped) === 0) return `This may drop ${later}.`;
  return `This drops ${plural(dropped, 'message')} at once${Number(atRisk) > 0 ? `, and may drop ${count(atRisk)} more` : ''}.`;
}

function Losses({ preview }: { preview: PreviewPoliciesReply }) {
  const shown = preview.queues.slice(0, SHOWN_QUEUES);
  const further = preview.queues.length - shown.length;
  return (
    <Notice tone="warning">
      <strong>{headline(preview)} It cannot be undone.</strong>
      {shown.map(({ queue, description }) => <span key={queue}><b className="name">{visible(queue)}</b>: {visible(description)}.</span>)}
      {further > 0 && <span>It also changes {plural(further, 'other queue')}.</span>}
      {[...preview.unlistedLosses, ...preview.notes].map((text) => <span key={text}>{visible(sentence(text))}.</span>)}
    </Notice>
  );
}

interface PolicyActionProps extends FormProps {
  /** What `run` would do with these fields. */
  change: (fields: Fields) => PolicyChange;
}

function PolicyForm({ change, run, children, ...form }: PolicyActionProps & { onClose: () => void }) {
  const { preview, load, discard } = usePreview<PreviewPoliciesReply | undefined>();
  const submit = async (fields: Fields) => {
    if (preview) return run(fields);
    const answer = previewOf(change(fields));
    // An edit of the form while the answer is on its way discards it.
    await load(answer.then((reply) => (reply.loses ? reply : undefined)));
    const { loses, notes } = await answer;
    return loses ? undefined : [await run(fields), ...notes.map((note) => `${sentence(note)}.`)].join(' ');
  };
  return (
    <FormDialog {...form} danger={form.danger || !!preview} submit={preview ? `${form.submit} anyway` : form.submit} run={submit} onEdit={discard}>
      {children}
      {preview && <Losses preview={preview} />}
    </FormDialog>
  );
}

export function PolicyAction({ label, look, ...form }: PolicyActionProps & { label: string; look: 'primary' | 'small' }) {
  return (
    <DialogButton label={label} look={`${look} ${form.danger ? 'danger' : ''}`} about={look === 'small' ? `${label}: ${form.title}` : undefined}>
      {(close) => <PolicyForm {...form} onClose={close} />}
    </DialogButton>
  );
}
