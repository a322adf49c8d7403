#include "client/run/transform_state.h"

#include <algorithm>
#include <set>

#include "client/core/admin_call.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "client/run/dead_letters.h"
#include "client/run/handler_failures.h"
#include "client_wire/log.pb.h"
#include "client_wire/topic.pb.h"
#include "common/base/murmur2.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

// The loop looks at its partitions and its stop between two calls of this length.
constexpr Nanos kStateCallTimeout = 3 * kSecond;
// This outlasts an election, because a check that fails aborts its transaction.
constexpr Nanos kStateCheckTimeout = 10 * kSecond;
// A rebalance may be about to bring the partition, as when a dead member's session runs out.
constexpr Nanos kOwnershipPatience = 15 * kSecond;
constexpr size_t kCachedValueOverhead = 144;
constexpr size_t kMostStateSearches = 100'000;  // keys times partitions, in one call
// Cached values would hide that the state topic was deleted and created again.
constexpr Nanos kStateTopicCheckInterval = 500 * kMillisecond;

Result<wire::Topic> DescribeForState(ClientCore& client, const std::string& name) {
  wire::GetTopicRequest request;
  request.set_name(name);
  return AwaitCall<wire::GetTopicReply>(
      client, CallKind::kRead, "TopicService/GetTopic", std::move(request),
      [](const wire::GetTopicReply& reply) { return reply.topic(); });
}

// It never changes, so every member names the same owner for a key, also after a growth.
uint32_t FirstPartitionCount(const wire::Topic& topic) {
  return topic.earlier_partition_counts().empty() ? topic.partition_count()
                                                  : topic.earlier_partition_counts(0);
}

bool TopicHasSetting(const wire::Topic& topic, std::string_view name, std::string_view value) {
  return std::ranges::any_of(topic.settings(), [&](const wire::TopicSetting& setting) {
    return setting.name() == name && setting.value() == value;
  });
}

// No two groups can have the same name for their state, so none overwrites another's values.
bool IsStateOfGroup(std::string_view topic, std::string_view group) {
  const size_t dot = topic.rfind('.');
  return dot != std::string_view::npos && topic.substr(0, dot) == group;
}

bool HasStateKey(const ReadRecord& record) {
  return record.key && record.key->size() <= kMostIndexedKeyBytes;
}

}  // namespace

TransformState::TransformState(ConsumerCore& consumer, const std::string& topic, size_t cache_bytes)
    : consumer_(consumer), calls_(consumer.reader().client(), topic), cache_bytes_(cache_bytes) {}

Status TransformState::Open() {
  if (!enabled() || !topic_id_.empty()) return {};
  const GroupSubscription::Topics inputs = consumer_.subscription();
  if (!inputs.pattern.empty() || inputs.names.empty() || inputs.names.contains(calls_.topic()))
    return Error(Reason::INVALID_CONFIG, "state_topic: the consumer must name its topics, without ",
                 "a pattern, and the state topic must not be among them");
  if (const std::string& group = consumer_.options().group; !IsStateOfGroup(calls_.topic(), group))
    return Error(Reason::INVALID_CONFIG,
                 "state_topic: the name must be the group's, a dot and one word, such as ",
                 QuoteText(group + ".state"), ", so that no two groups share their state");
  const Result<wire::Topic> topic = DescribeForState(calls_.core(), calls_.topic());
  const std::string settings = " --set cleanup.policy=compact --set key.index=true";
  if (HasReason(topic.status(), Reason::UNKNOWN_TOPIC))
    return WithAdvice(
        NotRetryable(topic.status()),
        StrCat("Create the state topic: varve topic create ", calls_.topic(), settings));
  if (!topic.ok()) return topic.status();
  if (!TopicHasSetting(*topic, "cleanup.policy", "compact") ||
      !TopicHasSetting(*topic, "key.index", "true"))
    return Error(Reason::INVALID_CONFIG, "state_topic: ", QuoteText(calls_.topic()),
                 " must be compacted and indexed; run: varve topic alter ", calls_.topic(),
                 settings);
  topic_id_ = topic->id();
  state_partitions_ = topic->partition_count();
  for (const auto& [name, since] : inputs.names)
    if (owning_topic_.empty() && !IsRedriveTopic(name)) owning_topic_ = name;
  return {};
}

// A partition that was lost and assigned again has another seek number.
void TransformState::Follow(const ConsumerCore::LoopView& view) {
  if (!enabled()) return;
  std::vector<std::pair<TopicPartition, uint64_t>> holdings;
  owned_.clear();
  for (const ConsumerMember::Holding& holding : view.partitions) {
    if (holding.partition.topic != owning_topic_) continue;
    holdings.emplace_back(holding.partition, holding.seek_number);
    owned_.resize(std::max<size_t>(owned_.size(), holding.partition.partition + 1));
    owned_[holding.partition.partition] = true;
  }
  if (holdings != holdings_) unowned_since_.reset();
  if (holdings != holdings_ || bytes_ > cache_bytes_ || !outdated_.ok() || follower_.IsBehind())
    Clear();
  ++transaction_;
  used_in_transaction_ = false;
  holdings_ = std::move(holdings);
}

bool TransformState::Owns(std::string_view key) const {
  const uint32_t partition = PartitionForKey(key, owning_partitions_);
  return partition < owned_.size() && owned_[partition];
}

Status TransformState::FindOwningTopic() {
  if (owning_partitions_ != 0) return {};
  const Result<wire::Topic> topic = DescribeForState(calls_.core(), owning_topic_);
  if (topic.ok()) owning_partitions_ = FirstPartitionCount(*topic);
  return topic.status();
}

Status TransformState::CheckStateTopic() {
  if (calls_.core().Now() < next_check_) return {};
  const Result<wire::Topic> topic = DescribeForState(calls_.core(), calls_.topic());
  if (!topic.ok()) return topic.status();
  if (topic->id() != topic_id_) return NotRetryable(TopicReplaced(calls_.topic()));
  state_partitions_ = topic->partition_count();
  next_check_ = calls_.core().Now() + kStateTopicCheckInterval;
  return {};
}

Status TransformState::AwaitOwnership(const ReadRecord& record) {
  const MonoTime now = calls_.core().Now();
  if (!unowned_since_) unowned_since_ = now;
  const std::string cause = StrCat("the state of ", DescribeRecord(OriginalRecord(record)),
                                   " belongs to the member that holds partition ",
                                   PartitionForKey(*record.key, owning_partitions_), " of topic ",
                                   QuoteText(owning_topic_));
  if (now - *unowned_since_ < kOwnershipPatience) return ErrorText(Reason::UNAVAILABLE, cause);
  return WithAdvice(ErrorText(Reason::INVALID_CONFIG, cause),
                    "Several members can share state only if each record is in its key's partition "
                    "(murmur2) of one topic that has not grown. Run a single member, or copy the "
                    "input to a new topic first.");
}

Status TransformState::Select(const Records& records, size_t first) {
  current_ = nullptr;
  used_in_call_ = false;
  if (HasReason(outdated_, Reason::OFFSET_CONFLICT))
    return Error(Reason::UNAVAILABLE, outdated_.message());
  if (!outdated_.ok()) return outdated_;
  const ReadRecord& record = records[first];
  if (!enabled() || !HasStateKey(record)) return {};
  if (Status status = CheckStateTopic(); !status.ok()) return status;
  const std::string_view key = *record.key;
  auto found = values_.find(key);
  if (found == values_.end()) {
    if (Status status = FindOwningTopic(); !status.ok()) return status;
    if (!Owns(key)) return AwaitOwnership(record);
    if (Status status = Fetch(records, first); !status.ok()) return status;
    found = values_.find(key);
  }
  current_ = &*found;
  return {};
}

Status TransformState::Fetch(const Records& records, size_t first) {
  wire::ReadKeysRequest request;
  request.set_allow_omitted(true);
  std::set<std::string_view> asked;
  std::vector<std::string_view> keys;
  const size_t most = std::min(keys_in_call_, kMostStateSearches / state_partitions_);
  for (size_t i = first, bytes = 0;
       i < records.size() && keys.size() < most && bytes < kIndexRequestBytes; ++i) {
    if (!HasStateKey(records[i])) continue;
    const std::string_view key = *records[i].key;
    if (values_.contains(key) || !Owns(key) || !asked.insert(key).second) continue;
    keys.push_back(key);
    bytes += key.size();
    request.add_keys()->set_key(std::string(key));
  }
  const IndexCalls::Route route{request.keys(0).key()};
  auto reply = calls_.Call<wire::ReadKeysReply>("ReadKeys", std::move(request), route,
                                                calls_.core().Now() + kStateCallTimeout);
  // A slow disk may be unable to answer for so many keys in time.
  if (!reply.ok()) keys_in_call_ = std::max<size_t>(keys.size() / 2, 1);
  if (!reply.ok()) return reply.status();
  if (static_cast<size_t>(reply->results_size()) != keys.size() || reply->results(0).omitted())
    return Error(Reason::INTERNAL, "the broker's reply does not fit the keys of the request");
  for (const wire::PartitionPosition& read : reply->positions())
    if (read.position().topic_id() != topic_id_) return NotRetryable(TopicReplaced(calls_.topic()));
  follower_.NoteRead(*reply);
  size_t answered = 0;
  for (size_t i = 0; i < keys.size(); ++i) {
    wire::KeyResult& result = *reply->mutable_results(static_cast<int>(i));
    if (result.omitted()) continue;
    ++answered;
    // A key stays in the partition where any producer has put it.
    Value value{.partition = PartitionForKey(keys[i], state_partitions_)};
    if (result.has_latest() || result.has_tombstone()) {
      const wire::StoredRecord& found = result.has_latest() ? result.latest() : result.tombstone();
      value = {.partition = found.partition(), .offset = found.record().offset()};
    }
    if (result.has_latest())
      value.bytes = std::move(*result.mutable_latest()->mutable_record()->mutable_value());
    Count(kCachedValueOverhead + keys[i].size() + (value.bytes ? value.bytes->size() : 0));
    values_.emplace(keys[i], std::move(value));
  }
  keys_in_call_ =
      std::min(2 * (answered < keys.size() ? answered : keys_in_call_), kMostKeysInCall);
  return {};
}

void TransformState::Count(size_t bytes) {
  bytes_ += bytes;
  added_bytes_ += bytes;
}

bool TransformState::CheckAccess() {
  if (current_ != nullptr) {
    current_->second.used_in = transaction_;
    used_in_call_ = used_in_transaction_ = true;
    return true;
  }
  call_error_ = enabled() ? PermanentFailure(
                                "the record has no state, because it has no key or "
                                "one of more than 32 KiB")
                          : Error(Reason::INVALID_CONFIG, "the handler uses its state, which ",
                                  "requires TransformOptions::state_topic");
  return false;
}

std::optional<std::string> TransformState::Get() {
  if (!CheckAccess()) return std::nullopt;
  return staged_ ? *staged_ : current_->second.bytes;
}

void TransformState::Set(std::optional<std::string_view> value) {
  if (CheckAccess()) staged_.emplace(value);
}

void TransformState::Keep(size_t input) {
  if (!staged_) return;
  Value& value = current_->second;
  if (std::exchange(value.changed_by, input) == kUnchanged) changed_.push_back(current_);
  bytes_ -= value.bytes ? value.bytes->size() : 0;
  value.bytes = *std::exchange(staged_, std::nullopt);
  Count(value.bytes ? value.bytes->size() : 0);
}

bool TransformState::Drop() {
  staged_.reset();
  call_error_ = {};
  if (used_in_call_) outdated_ = CatchUp(kStateCallTimeout);
  return outdated_.ok();
}

Status TransformState::SendChanges(
    const std::function<Status(size_t, const RecordRef&)>& send) const {
  for (const Values::value_type* changed : changed_) {
    const auto& [key, value] = *changed;
    Status sent = send(
        value.changed_by,
        {.topic = calls_.topic(), .partition = value.partition, .key = key, .value = value.bytes});
    if (!sent.ok()) return sent;
  }
  return {};
}

void TransformState::NoteStored(const DeliveryReport& report) {
  if (enabled() && std::string_view(report.topic) == calls_.topic())
    follower_.NoteOwnRecord(report.partition, report.offset);
}

Status TransformState::CheckBeforeCommit() {
  if (!outdated_.ok()) return outdated_;
  if (follower_.own_records() > changed_.size())
    outdated_ = StateConflict("the handler has sent records to the state topic");
  for (Values::value_type* changed : changed_) changed->second.changed_by = kUnchanged;
  changed_.clear();
  current_ = nullptr;
  added_bytes_ = 0;
  if (used_in_transaction_) return CatchUp(kStateCheckTimeout);
  follower_.ForgetOwnRecords();
  return {};
}

Status TransformState::CatchUp(Nanos timeout) {
  return follower_.CatchUp(topic_id_, timeout, [this](const StateFollower::OutsideWrite& write) {
    return OnOutsideWrite(write);
  });
}

Status TransformState::OnOutsideWrite(const StateFollower::OutsideWrite& write) {
  const auto found = values_.find(write.key);
  if (found == values_.end()) return {};
  const Value& value = found->second;
  const bool same_partition = write.partition == value.partition;
  if (same_partition && write.offset <= value.offset) return {};
  // A write behind the transaction's records replaces its value, as if it came after the commit.
  if (value.used_in == transaction_ && !(same_partition && write.follows_own))
    return StateConflict(StrCat("another writer has changed a key that the handler has used, at ",
                                "offset ", write.offset, " of partition ", write.partition,
                                " of the state topic ", QuoteText(calls_.topic())));
  bytes_ -= kCachedValueOverhead + write.key.size() + (value.bytes ? value.bytes->size() : 0);
  values_.erase(found);
  return {};
}

void TransformState::Clear() {
  values_.clear();
  changed_.clear();
  current_ = nullptr;
  bytes_ = added_bytes_ = 0;
  outdated_ = {};
  follower_.Reset();
}

}  // namespace varve::client

namespace varve {
inline namespace v0 {

std::optional<std::string> TransformOutput::state() const { return state_.Get(); }
void TransformOutput::SetState(std::string_view value) { state_.Set(value); }
void TransformOutput::DeleteState() { state_.Set(std::nullopt); }

}  // namespace v0
}  // namespace varve
