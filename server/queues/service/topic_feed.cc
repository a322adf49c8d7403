#include "server/queues/service/topic_feed.h"

#include <algorithm>
#include <map>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/topic_lineage.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/service/feed_monitor.h"
#include "server/queues/service/move_rights.h"
#include "server/service/offset_lookup.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kFeedRetryPause = 200 * kMillisecond;
constexpr Nanos kFeedCallPatience = 4 * kSecond;
constexpr Nanos kLongestFeedPause = 5 * kSecond;
// An obstacle that usually passes by itself, such as an election, is reported after this time.
constexpr Nanos kFeedObstacleGrace = 10 * kSecond;
// Longer than the default transaction timeout.
constexpr Nanos kOpenTransactionGrace = 90 * kSecond;
constexpr size_t kPartitionsPerFetch = 500;
constexpr int kMostFormerCursors = 4;

// `next` replaces `previous`, and remembers it if that belongs to an earlier topic of this name.
void KeepFormerCursors(pb::QueueTopicCursor previous, pb::QueueTopicCursor* next) {
  auto older = std::move(*previous.mutable_former());
  previous.clear_former();
  if (previous.topic_id() != next->topic_id() && previous.next_offset() > 0)
    *next->add_former() = std::move(previous);
  for (pb::QueueTopicCursor& cursor : older)
    if (next->former_size() < kMostFormerCursors) *next->add_former() = std::move(cursor);
}

}  // namespace

TopicFeed::TopicFeed(const ServiceParts& parts, LeaderCalls& calls, PartitionSession& session,
                     const pb::QueueInfo& queue, queues::QueueSettings settings)
    : parts_(parts),
      calls_(calls),
      session_(session),
      queue_(queue),
      settings_(std::move(settings)),
      monitor_(std::make_shared<FeedMonitor>(parts, session, queue.id())) {}

void TopicFeed::TakeLengthLimits(const pb::QueueInfo& queue) {
  const queues::QueueSettings now =
      queues::SettingsUnderPolicy(queue.definition(), queue.policy().definition());
  settings_.max_length = now.max_length;
  settings_.max_length_bytes = now.max_length_bytes;
}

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
  if (std::exchange(may_read_, allowed) && !allowed)
    AuditDeniedMove(
        parts_,
        {CreatorOf(definition),
         MakeError(Reason::PERMISSION_DENIED, "topic ", QuoteText(settings_.topic), ", so queue ",
                   queues::QuoteName(definition.name()), " has stopped copying it"),
         Operation::kRead});
  return allowed;
}

TopicRef TopicFeed::ReadableTopic() {
  TopicRef topic = parts_.catalogue.Find(settings_.topic);
  monitor_->SetPartitionCount(topic ? std::ssize(topic->partitions) : 0);
  if (!topic) {
    monitor_->NoteObstacle(FeedMonitor::kWholeTopic,
                           StrCat("its topic ", QuoteText(settings_.topic), " does not exist"),
                           kFeedObstacleGrace);
    return nullptr;
  }
  if (!MayRead()) {
    const std::string& creator = queue_.definition().creator();
    monitor_->NoteObstacle(FeedMonitor::kWholeTopic,
                           StrCat("its creator ", QuoteText(creator.substr(0, creator.find('\n'))),
                                  " may not read topic ", QuoteText(settings_.topic)),
                           0);
    return nullptr;
  }
  monitor_->ClearObstacle(FeedMonitor::kWholeTopic);
  return topic;
}

void TopicFeed::MeasureLag() {
  const TopicRef topic = parts_.catalogue.Find(settings_.topic);
  std::vector<LookUpItem> cursors;
  for (uint32_t partition = 0; topic && partition < topic->partitions.size(); ++partition)
    cursors.push_back({topic->partitions[partition].group, PositionIn(*topic, partition)});
  monitor_->MeasureLag(cursors);
}

void TopicFeed::Tick() {
  if (cursors_known_ && monitor_->wants_measurement()) MeasureLag();
  monitor_->ReportIfDue();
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
  TakeLengthLimits(queue);
  // A queue that nobody drains is asked less and less often.
  const bool unchanged = queue.statistics().ready() == ready_;
  describe_pause_ = unchanged ? std::min(2 * describe_pause_ + 10 * kMillisecond, kSecond) : 0;
  describe_at_ = parts_.clock.Now() + describe_pause_;
  ready_ = queue.statistics().ready();
  ready_bytes_ = queue.statistics().ready_bytes();
  if (!std::exchange(cursors_known_, true)) {
    for (Source& source : sources_)
      if (!source.busy) source.cursor.reset();
    for (const pb::QueueTopicCursor& cursor : queue.cursors()) {
      sources_.resize(std::max<size_t>(sources_.size(), cursor.partition() + 1));
      // What is in flight for a busy partition was read at the cursor that it has now.
      if (!sources_[cursor.partition()].busy) sources_[cursor.partition()].cursor = cursor;
    }
  }
  Continue();
}

// A full queue still tries the partitions that had an obstacle, to learn when that is gone.
void TopicFeed::Continue() {
  const TopicRef topic = ReadableTopic();
  if (!topic || !cursors_known_ || session_.blocked()) return;
  sources_.resize(std::max(sources_.size(), topic->partitions.size()));
  const MonoTime now = parts_.clock.Now();
  const bool full = IsFull();
  std::map<NodeId, std::vector<uint32_t>> by_leader;
  for (uint32_t partition = 0; partition < topic->partitions.size(); ++partition) {
    Source& source = sources_[partition];
    if (source.busy || now < source.retry_at || (full && !monitor_->HasObstacle(partition)))
      continue;
    const auto leader = parts_.view.LeaderOf(topic->partitions[partition].group);
    if (!leader) {
      Stall(partition, MakeError(Reason::LEADER_UNKNOWN, "the partition has no leader"));
      continue;
    }
    source.busy = true;
    if (!HasCursor(*topic, partition) && ReturnToFormerCursor(*topic, partition, 0)) continue;
    if (!HasCursor(*topic, partition) || source.failure == Reason::OFFSET_OUT_OF_RANGE) {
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

bool TopicFeed::HasCursor(const TopicEntry& topic, uint32_t partition) const {
  if (partition >= sources_.size()) return false;
  const Source& source = sources_[partition];
  return source.cursor && HaveSameLineage(source.cursor->topic_id(), BytesOf(topic.id)) &&
         source.failure != Reason::LOG_DIVERGED;
}

bool TopicFeed::ReturnToFormerCursor(const TopicEntry& topic, uint32_t partition, int64_t offset) {
  const std::optional<pb::QueueTopicCursor>& current = sources_[partition].cursor;
  if (!current || current->topic_id() == BytesOf(topic.id)) return false;
  const auto found = std::ranges::find_if(current->former(), [&](const auto& former) {
    return HaveSameLineage(former.topic_id(), BytesOf(topic.id)) && former.next_offset() > offset;
  });
  if (found == current->former().end()) return false;
  pb::QueueFeed feed;
  *feed.mutable_cursor() = *found;
  feed.mutable_cursor()->mutable_former()->Add(std::next(found), current->former().end());
  Submit(std::move(feed));
  return true;
}

// A queue that was created below feature level 6 has only its time of creation to go by.
Position TopicFeed::PositionIn(const TopicEntry& topic, uint32_t partition) const {
  if (HasCursor(topic, partition)) return Offset(sources_[partition].cursor->next_offset());
  if (settings_.topic_from_latest && !queue_.definition().topic_end_recorded())
    return TimePosition{WallTime(queue_.created_ms())};
  return Offset(0);  // A look-up moves this to the log start.
}

void TopicFeed::Locate(const TopicRef& topic, uint32_t partition) {
  const Position position = PositionIn(*topic, partition);
  auto take = [weak = weak_from_this(), topic, partition](const std::vector<LookUpResult>& found) {
    if (const auto self = weak.lock()) self->OnLocated(topic, partition, found.front());
  };
  parts_.lookup.Find({{topic->partitions[partition].group, position}}, kFeedCallPatience,
                     parts_.home.Posting(take));
}

void TopicFeed::OnLocated(const TopicRef& topic, uint32_t partition, const LookUpResult& found) {
  if (!found.status.ok()) return Stall(partition, found.status);
  Source& source = sources_[partition];
  pb::QueueFeed feed;
  if (HasCursor(*topic, partition)) {
    const Offset from(source.cursor->next_offset());
    const int64_t lost = found.offset - from - found.gaps.Count({from, found.offset});
    feed.set_records_lost(static_cast<uint64_t>(std::max<int64_t>(lost, 0)));
  }
  Commit(topic, partition, found.offset.value(), std::move(feed));
}

void TopicFeed::Fetch(const TopicRef& topic, std::vector<uint32_t> partitions) {
  // Only the first batch and the first record of a reply may be large, so partitions take turns.
  std::ranges::stable_sort(partitions, {}, [this](uint32_t each) { return sources_[each].turn; });
  pb::LinkCall call;
  pb::LinkFetch& fetch = *call.mutable_fetch();
  fetch.set_topic_id(BytesOf(topic->id));
  fetch.set_queue(std::string(queues::PlainName(queue_.definition().name())));
  fetch.set_content_type(settings_.content_type);
  for (const uint32_t partition : partitions) {
    pb::LinkFetch::From& from = *fetch.add_from();
    from.set_partition(partition);
    const Source& source = sources_[partition];
    from.set_offset(source.cursor->next_offset());
    // A restored topic may have other records before the cursor, so the leader must check it.
    const bool inherited = source.cursor->topic_id() != fetch.topic_id();
    from.set_leader_epoch(std::max<uint64_t>(source.cursor->leader_epoch(), inherited ? 1 : 0));
    if (source.cursor->has_end()) *from.mutable_end() = source.cursor->end();
    from.set_one_batch(source.failure == Reason::DATA_LOSS);
  }
  const GroupId group = topic->partitions[partitions.front()].group;
  calls_.Call(group, std::move(call), kFeedCallPatience,
              [weak = weak_from_this(), topic, partitions = std::move(partitions)](
                  const absl::Status& status, pb::LinkResult& result) {
                const auto self = weak.lock();
                if (!self) return;
                int next = 0;
                for (const uint32_t partition : partitions) {
                  if (next < result.fetched_size()) {
                    self->OnFetched(topic, partition, *result.mutable_fetched(next++));
                  } else {
                    self->Stall(partition, status);
                  }
                }
                if (self->committing_ == 0) self->Continue();
              });
}

void TopicFeed::OnFetched(const TopicRef& topic, uint32_t partition, pb::LinkFetched& fetched) {
  if (fetched.has_error()) return OnFetchError(topic, partition, fetched);
  if (!MayRead()) return Release(partition, 0);  // The fetch may have waited.
  const int64_t offset = sources_[partition].cursor->next_offset();
  const bool held_back = fetched.transaction_open() && fetched.next_offset() <= offset;
  CutToLengthLimits(fetched);
  // Only with a leader epoch does the cursor notice that a recovery has assigned its offset again.
  const bool gains_epoch =
      offset > 0 && fetched.leader_epoch() != 0 && sources_[partition].cursor->leader_epoch() == 0;
  if (fetched.next_offset() > offset || gains_epoch) {
    pb::QueueFeed feed;
    feed.mutable_records()->Swap(fetched.mutable_records());
    feed.mutable_cursor()->set_leader_epoch(fetched.leader_epoch());
    return Commit(topic, partition, fetched.next_offset(), std::move(feed));
  }
  if (held_back) {
    monitor_->NoteObstacle(partition,
                           StrCat("it waits for an open transaction in ", PlaceOf(partition)),
                           kOpenTransactionGrace);
  } else if (!fetched.postponed()) {
    monitor_->ClearObstacle(partition);
  }
  Release(partition, 0);
}

// After LOG_DIVERGED, other records have offsets that the feed has passed, so it goes back: to the
// first of them if the leader knows it, and otherwise to the start.
void TopicFeed::OnFetchError(const TopicRef& topic, uint32_t partition,
                             const pb::LinkFetched& fetched) {
  if (fetched.has_divergent_offset()) {
    if (ReturnToFormerCursor(*topic, partition, fetched.divergent_offset())) return;
    // The records before that offset are the same under the cursor's epoch.
    pb::QueueFeed feed;
    if (const auto& cursor = sources_[partition].cursor;
        fetched.divergent_offset() < cursor->next_offset())
      feed.mutable_cursor()->set_leader_epoch(cursor->leader_epoch());
    return Commit(topic, partition, fetched.divergent_offset(), std::move(feed));
  }
  const absl::Status why = queues::FromQueueError(fetched.error());
  sources_[partition].failure = ReasonOf(why);
  Stall(partition, why);
}

// Records beyond the length limits stay in the topic. An empty queue takes one of any size.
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
  Source& source = sources_[partition];
  pb::QueueTopicCursor cursor = feed.cursor();
  cursor.set_partition(partition);
  cursor.set_next_offset(next_offset);
  cursor.set_topic_id(BytesOf(topic->id));
  if (HasCursor(*topic, partition) && next_offset < source.cursor->end().high_watermark())
    *cursor.mutable_end() = source.cursor->end();
  if (source.cursor) KeepFormerCursors(*source.cursor, &cursor);
  *feed.mutable_cursor() = std::move(cursor);
  Submit(std::move(feed));
}

void TopicFeed::Submit(pb::QueueFeed feed) {
  pb::QueueTopicCursor cursor = feed.cursor();
  Source& source = sources_[cursor.partition()];
  if (source.cursor) feed.set_expected_offset(source.cursor->next_offset());
  source.failure = Reason::OK;
  source.turn = ++turn_;
  pb::QueueCommand command;
  command.set_queue_id(queue_.id());
  *command.mutable_feed() = std::move(feed);
  ++committing_;
  session_.Submit(std::move(command), [weak = weak_from_this(), cursor = std::move(cursor)](
                                          const absl::Status& status, pb::QueueReply& reply) {
    const auto self = weak.lock();
    if (!self) return;
    if (status.ok()) {
      self->Release(cursor.partition(), 0);
      self->monitor_->ClearObstacle(cursor.partition());
      self->sources_[cursor.partition()].cursor = cursor;
      if (self->committing_ == 1) self->ready_ = reply.messages();
    } else {
      self->Stall(cursor.partition(), status);
      self->cursors_known_ = false;
    }
    if (--self->committing_ == 0) self->Tick();
  });
}

std::string TopicFeed::PlaceOf(uint32_t partition) const {
  const auto& cursor = sources_[partition].cursor;
  return StrCat("partition ", partition, " of topic ", QuoteText(settings_.topic),
                cursor ? StrCat(" at offset ", cursor->next_offset()) : std::string());
}

void TopicFeed::Stall(uint32_t partition, const absl::Status& why) {
  const bool lasts =
      ReasonOf(why) == Reason::MESSAGE_TOO_LARGE || ReasonOf(why) == Reason::DATA_LOSS;
  const Nanos age = monitor_->NoteObstacle(
      partition, StrCat("it cannot copy ", PlaceOf(partition), ": ", MessageOf(why)),
      lasts ? 0 : kFeedObstacleGrace);
  sources_[partition].turn = ++turn_;
  Release(partition, lasts ? std::min(age, kLongestFeedPause) : kFeedRetryPause);
}

void TopicFeed::Release(uint32_t partition, Nanos pause) {
  sources_[partition].busy = false;
  sources_[partition].retry_at = parts_.clock.Now() + pause;
}

}  // namespace varve::server::queueing
