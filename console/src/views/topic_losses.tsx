// What a change of a topic would lose, as the broker counts it.
import type { TopicLoss } from 'wire';
import { read, Request } from '../api';
import { usePreview } from '../ui/dialog';
import { Notice } from '../ui/layout';

/** Any edit of the form must call `discard`. */
export function useLosses() {
  const { preview, load, discard } = usePreview<TopicLoss[]>();
  const losses = preview ?? [];
  /** Whether the change may be made: it loses nothing, or the form has shown what it loses. */
  const accepted = async (change: Request<'TopicService/PreviewTopicChange'>) => {
    if (losses.length > 0) return true;
    const answer = read('TopicService/PreviewTopicChange', change).then((reply) => reply.losses);
    await load(answer);
    return (await answer).length === 0;
  };
  return { losses, accepted, discard };
}

export function Losses({ losses }: { losses: TopicLoss[] }) {
  return (
    <>
      {losses.map((loss) => (
        <Notice key={loss.topic} tone="warning">
          <strong>{loss.topic} would lose {loss.effect}.</strong>
          <span>It cannot be undone. The numbers include compacted records and transaction markers.</span>
        </Notice>
      ))}
    </>
  );
}
