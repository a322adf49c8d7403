#include "server/queues/service/topic_feed.h"

#include <algorithm>
#include <map>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/cluster/cluster_view.h"
#include "server/service/offset_lookup.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kFeedRetryPause = 200 * kMillisecond;
constexpr Nanos kFeedCallPatience = 4 * kSecond;
constexpr size_t kPartitionsPerFetch = 500;

}  // namespace

TopicFeed::TopicFeed(const ServiceParts& parts, LeaderCalls& calls, PartitionSession& session,
                     const pb::QueueInfo& queue, queues::QueueSettings settings)
    : parts_(parts),
      calls_(calls),
      session_(session),
      queue_(queue),
      settings_(std::move(settings)) {}

bool TopicFeed::IsFull() const {
  const auto limit = [](std::optional<int64_t> own, uint64_t most) {
    return own ? std::clamp<uint64_t>(static_cast<uint64_t>(*own), 1, most) : most;
  };
  return ready_ >= limit(settings_.max_length, kFeedReadyMessages) ||
         ready_bytes_ >= limit(settings_.max_length_bytes, kFeedReadyBytes);
}

bool TopicFeed::MayRead() {
  const pb::QueueDefinition& definition = queue_.definition();
  Security* security = parts_.gate.security();
  if (security == nullptr || definition.creator().empty()) return true;
  const uint64_t revision = security->revision();
  if (std::exchange(rights_revision_, revision) == revision) return may_read_;
  const bool allowed =
      security->AllowsUser(definition.creator(), definition.creator_address(), Operation::kRead,
                           {Resource::Kind::kTopic, settings_.topic});
  if (std::exchange(may_read_, allowed) && !allowed) {
    RequestContext creator;
    creator.identity.user = definition.creator();
    creator.origin.address = definition.creator_address();
    creator.listener = "queues";
    security->Audit(AuditKind::kDenied, creator, NameOf(Operation::kRead),
                    StrCat("topic ", QuoteText(settings_.topic), ", so queue ",
                           QuoteText(definition.name()), " has stopped copying it"));
  }
  return allowed;
}

void TopicFeed::Tick() {
  if (cursors_known_ && !IsFull()) return Continue();
  if (!describing_ && committing_ == 0 && parts_.clock.Now() >= describe_at_) Describe();
}

void TopicFeed::Describe() {
  describing_ = true;
  pb::QueueCommand command;
  command.set_queue_id(queue_.id());
  command.mutable_describe();
  session_.Submit(std::move(command),
                  [weak = weak_from_this()](const absl::Status& status, pb::QueueReply& reply) {
                    const auto self = weak.lock();
                    if (!self) return;
                    self->describing_ = false;
                    self->describe_at_ = self->parts_.clock.Now() + kFeedRetryPause;
                    if (status.ok() && reply.queues_size() == 1) self->OnDescribed(reply.queues(0));
                  });
}

void TopicFeed::OnDescribed(const pb::QueueInfo& queue) {
  // A queue that nobody drains is asked less and less often.
  const bool unchanged = queue.statistics().ready() == ready_;
  describe_pause_ = unchanged ? std::min(2 * describe_pause_ + 10 * kMillisecond, kSecond) : 0;
  describe_at_ = parts_.clock.Now() + describe_pause_;
  ready_ = queue.statistics().ready();
  ready_bytes_ = queue.statistics().ready_bytes();
  if (!std::exchange(cursors_known_, true)) {
    for (const pb::QueueTopicCursor& cursor : queue.cursors()) {
      sources_.resize(std::max<size_t>(sources_.size(), cursor.partition() + 1));
      // What is in flight for a busy partition was read at the cursor that it has now.
      if (!sources_[cursor.partition()].busy) sources_[cursor.partition()].cursor = cursor;
    }
  }
  Continue();
}

void TopicFeed::Continue() {
  const TopicRef topic = parts_.catalogue.Find(settings_.topic);
  if (!topic || !cursors_known_ || IsFull() || session_.blocked() || !MayRead()) return;
  const size_t count = topic->partitions.size();
  sources_.resize(std::max(sources_.size(), count));
  const std::string topic_id = BytesOf(topic->id);
  const MonoTime now = parts_.clock.Now();
  std::map<NodeId, std::vector<uint32_t>> by_leader;
  for (size_t i = 0; i < count; ++i) {
    const auto partition = static_cast<uint32_t>((turn_ + i) % count);
    Source& source = sources_[partition];
    if (source.busy || now < source.retry_at) continue;
    const auto leader = parts_.view.LeaderOf(topic->partitions[partition].group);
    if (!leader) continue;
    source.busy = true;
    if (!source.cursor || source.cursor->topic_id() != topic_id || source.out_of_range) {
      Locate(topic, partition);
      continue;
    }
    std::vector<uint32_t>& together = by_leader[leader->node];
    together.push_back(partition);
    if (together.size() == kPartitionsPerFetch) Fetch(topic, std::exchange(together, {}));
  }
  for (auto& [node, partitions] : by_leader)
    if (!partitions.empty()) Fetch(topic, std::move(partitions));
}

// "Latest" means the time at which the queue was created, however late its feed starts.
void TopicFeed::Locate(const TopicRef& topic, uint32_t partition) {
  const Source& source = sources_[partition];
  Position position = StartPosition{};
  if (source.cursor && source.cursor->topic_id() == BytesOf(topic->id)) {
    position = Offset(source.cursor->next_offset());
  } else if (settings_.topic_from_latest) {
    position = TimePosition{WallTime(queue_.created_ms())};
  }
  parts_.lookup.Find({{topic->partitions[partition].group, position}}, kFeedCallPatience,
                     [home = parts_.home, weak = weak_from_this(), topic,
                      partition](std::vector<LookUpResult> results) {
                       home.Post([weak, topic, partition, found = std::move(results.front())] {
                         if (const auto self = weak.lock())
                           self->OnLocated(topic, partition, found);
                       });
                     });
}

void TopicFeed::OnLocated(const TopicRef& topic, uint32_t partition, const LookUpResult& found) {
  if (!found.status.ok()) return Release(partition, kFeedRetryPause);
  Source& source = sources_[partition];
  source.out_of_range = false;
  pb::QueueFeed feed;
  if (source.cursor && source.cursor->topic_id() == BytesOf(topic->id)) {
    const int64_t lost = found.offset.value() - source.cursor->next_offset();
    feed.set_records_lost(static_cast<uint64_t>(std::max<int64_t>(lost, 0)));
  }
  Commit(topic, partition, found.offset.value(), std::move(feed));
}

void TopicFeed::Fetch(const TopicRef& topic, std::vector<uint32_t> partitions) {
  ++turn_;
  pb::LinkCall call;
  pb::LinkFetch& fetch = *call.mutable_fetch();
  fetch.set_topic_id(BytesOf(topic->id));
  fetch.set_queue(queue_.definition().name());
  fetch.set_content_type(settings_.content_type);
  for (const uint32_t partition : partitions) {
    pb::LinkFetch::From& from = *fetch.add_from();
    from.set_partition(partition);
    from.set_offset(sources_[partition].cursor->next_offset());
  }
  const GroupId group = topic->partitions[partitions.front()].group;
  calls_.Call(group, std::move(call), kFeedCallPatience,
              [weak = weak_from_this(), topic, partitions = std::move(partitions)](
                  const absl::Status&, pb::LinkResult& result) {
                const auto self = weak.lock();
                if (!self) return;
                int next = 0;
                for (const uint32_t partition : partitions) {
                  if (next < result.fetched_size()) {
                    self->OnFetched(topic, partition, *result.mutable_fetched(next++));
                  } else {
                    self->Release(partition, kFeedRetryPause);
                  }
                }
                if (self->committing_ == 0) self->Continue();
              });
}

void TopicFeed::OnFetched(const TopicRef& topic, uint32_t partition, pb::LinkFetched& fetched) {
  Source& source = sources_[partition];
  if (fetched.has_error()) {
    source.out_of_range =
        ReasonOf(queues::FromQueueError(fetched.error())) == Reason::OFFSET_OUT_OF_RANGE;
    return Release(partition, kFeedRetryPause);
  }
  if (!MayRead()) return Release(partition, 0);  // The fetch may have waited.
  CutToLengthLimits(fetched);
  if (fetched.next_offset() <= source.cursor->next_offset()) return Release(partition, 0);
  pb::QueueFeed feed;
  feed.mutable_records()->Swap(fetched.mutable_records());
  feed.set_records_lost(fetched.skipped());
  Commit(topic, partition, fetched.next_offset(), std::move(feed));
}

// The queue would drop its head for records beyond its length limits, so they stay in the topic.
void TopicFeed::CutToLengthLimits(pb::LinkFetched& fetched) {
  const auto exceeds = [](uint64_t amount, std::optional<int64_t> limit) {
    return limit && amount > static_cast<uint64_t>(*limit);
  };
  for (int i = 0; i < fetched.records_size(); ++i) {
    const uint64_t bytes = ready_bytes_ + fetched.records(i).body_bytes();
    const bool fits = ready_ == 0 || !(exceeds(ready_ + 1, settings_.max_length) ||
                                       exceeds(bytes, settings_.max_length_bytes));
    ready_bytes_ = bytes;  // A record that is too large for now also makes the queue count as full.
    if (fits) {
      ++ready_;
      continue;
    }
    pb::QueueMessage first_left;
    const pb::FieldValue* offset = first_left.ParseFromString(fetched.records(i).message())
                                       ? queues::FindField(first_left.headers(), "varve.offset")
                                       : nullptr;
    if (offset == nullptr) return;
    fetched.set_next_offset(offset->integer());
    fetched.mutable_records()->DeleteSubrange(i, fetched.records_size() - i);
  }
}

void TopicFeed::Commit(const TopicRef& topic, uint32_t partition, int64_t next_offset,
                       pb::QueueFeed feed) {
  pb::QueueTopicCursor cursor;
  cursor.set_partition(partition);
  cursor.set_next_offset(next_offset);
  cursor.set_topic_id(BytesOf(topic->id));
  *feed.mutable_cursor() = cursor;
  if (const auto& known = sources_[partition].cursor)
    feed.set_expected_offset(known->next_offset());
  pb::QueueCommand command;
  command.set_queue_id(queue_.id());
  *command.mutable_feed() = std::move(feed);
  ++committing_;
  session_.Submit(std::move(command), [weak = weak_from_this(), cursor = std::move(cursor)](
                                          const absl::Status& status, pb::QueueReply& reply) {
    const auto self = weak.lock();
    if (!self) return;
    self->Release(cursor.partition(), status.ok() ? 0 : kFeedRetryPause);
    if (status.ok()) {
      self->sources_[cursor.partition()].cursor = cursor;
      if (self->committing_ == 1) self->ready_ = reply.messages();
    } else {
      self->cursors_known_ = false;
    }
    if (--self->committing_ == 0) self->Tick();
  });
}

void TopicFeed::Release(uint32_t partition, Nanos pause) {
  sources_[partition].busy = false;
  sources_[partition].retry_at = parts_.clock.Now() + pause;
}

}  // namespace varve::server::queueing
