#include "server/consumer/hosted_consumer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/used_rights.h"
#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

constexpr ReplySize kDefaultCredit{256, limits::kMiB};
constexpr ReplySize kMaxCredit{100'000, 64 * limits::kMiB};
// This broker sends the heartbeats, so a pause of the client does not count.
constexpr uint32_t kDefaultHostedSessionMs = 10'000;
constexpr Nanos kConsumerTick = 500 * kMillisecond;
constexpr Nanos kCommitInterval = kSecond;
// The first check waits, because this broker may not know yet of a topic that was just created.
constexpr Nanos kTopicCheckInterval = 2 * kSecond;
// Proxies end a call that has been silent for about a minute.
constexpr Nanos kKeepAliveInterval = 10 * kSecond;
// Before an error about one partition, the client may report the records that precede it.
constexpr Nanos kDrainBeforeError = 10 * kSecond;
// A client that waits for the last commit gets the time of a failover.
constexpr Nanos kCloseTimeout = 10 * kSecond;
constexpr Nanos kCloseTimeoutAfterError = 3 * kSecond;
// The last commit includes the positions of the client's seeks, so it waits for those.
constexpr Nanos kSeekPollInterval = 10 * kMillisecond;
// The memory of a consumer with its calls in flight, and of an open reply.
constexpr size_t kConsumerBytes = 64 * limits::kKiB;
constexpr size_t kOpenReplyBytes = 160;

absl::Status CheckCredit(std::string_view name, int64_t value, int64_t most) {
  if (value >= 0 && value <= most) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "credit.", name, " must be 0 to ", most, ", not ",
                   value);
}

// Whether the position is the start, the end or a time.
bool NeedsLookUp(const v1::Position& position) {
  return position.leader_epoch() == 0 &&
         (position.start() || position.end() ||
          (position.has_timestamp_ms() && position.timestamp_ms() >= 0) ||
          (position.has_append_time_ms() && position.append_time_ms() >= 0));
}

// The coordinator checks the subscription.
absl::Status CheckOptions(const v1::ConsumeGroupOpen& options) {
  VARVE_RETURN_IF_ERROR(CheckFeatures(std::vector<std::string>(options.required_features().begin(),
                                                               options.required_features().end())));
  if (options.group().empty()) return MakeError(Reason::INVALID_REQUEST, "open names no group");
  VARVE_RETURN_IF_ERROR(CheckCredit("records", options.credit().records(), kMaxCredit.records));
  VARVE_RETURN_IF_ERROR(CheckCredit("bytes", options.credit().bytes(), kMaxCredit.bytes));
  if (!v1::Isolation_IsValid(options.isolation()))
    return MakeError(Reason::INVALID_REQUEST, "isolation ", static_cast<int>(options.isolation()),
                     " is not known");
  const v1::Position& start = options.start();
  if (start.ByteSizeLong() == 0 || NeedsLookUp(start)) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST,
                   "start must be start, end, timestamp_ms or append_time_ms; a seek or "
                   "ResetOffsets sets an offset");
}

void FillDefaults(v1::ConsumeGroupOpen* options) {
  v1::Credit& credit = *options->mutable_credit();
  if (credit.bytes() == 0) credit.set_bytes(kDefaultCredit.bytes);
  if (options->start().at_case() == v1::Position::AT_NOT_SET)
    options->mutable_start()->set_start(true);
  v1::Subscription& wants = *options->mutable_subscription();
  if (wants.session_timeout_ms() == 0) {
    const uint32_t least = kMinSessionTimeout / kMillisecond;
    const uint32_t progress = wants.progress_timeout_ms();
    wants.set_session_timeout_ms(progress == 0
                                     ? kDefaultHostedSessionMs
                                     : std::clamp(progress, least, kDefaultHostedSessionMs));
  }
  if (wants.progress_timeout_ms() == 0)
    wants.set_progress_timeout_ms(
        std::max<uint32_t>(kDefaultProgressTimeout / kMillisecond, wants.session_timeout_ms()));
}

// A client that commits needs large replies, and its first refused commit tells it to stop.
ReplyWindow NewReplyWindow(const v1::ConsumeGroupOpen& options, uint64_t session) {
  ReplySize credit{options.credit().records(), options.credit().bytes()};
  std::optional<ConsumerPace> pace;
  if (credit.records == 0 && options.client_commits()) {
    credit.records = kDefaultCredit.records;
  } else if (credit.records == 0) {
    credit.records = ConsumerPace::kMostRecords;
    pace.emplace(options.subscription().progress_timeout_ms() * kMillisecond);
  }
  return {credit, session, options.client_commits(), std::move(pace)};
}

}  // namespace

absl::StatusOr<std::unique_ptr<HostedConsumer>> HostedConsumer::Open(ConsumerParts parts,
                                                                     RequestContext caller,
                                                                     v1::ConsumeGroupOpen options,
                                                                     uint64_t session,
                                                                     ConsumerSink& sink) {
  options.DiscardUnknownFields();
  RequestScope scope{.bytes = kConsumerBytes + options.SpaceUsedLong(), .use = MemoryUse::kStreams};
  scope.AddGroup(options.group());
  for (const std::string& topic : options.subscription().topics()) scope.AddTopic(topic);
  VARVE_ASSIGN_OR_RETURN(MemoryPermit memory, parts.gate.Admit(caller, Rpc::kConsumeGroup, scope));
  VARVE_RETURN_IF_ERROR(CheckOptions(options));
  FillDefaults(&options);
  std::unique_ptr<HostedConsumer> consumer(new HostedConsumer(
      parts, std::move(caller), std::move(options), session | 1, sink, std::move(memory)));
  VARVE_RETURN_IF_ERROR(consumer->subscription_.CheckNames());
  consumer->member_.Join();
  consumer->Tick();
  consumer->topics_alarm_.Set(parts.clock.Now() + kTopicCheckInterval);
  return consumer;
}

HostedConsumer::HostedConsumer(ConsumerParts parts, RequestContext caller,
                               v1::ConsumeGroupOpen options, uint64_t session, ConsumerSink& sink,
                               MemoryPermit memory)
    : sink_(sink),
      memory_(std::move(memory)),
      context_(parts, std::move(caller), std::move(options)),
      subscription_(context_, parts.topology),
      window_(NewReplyWindow(context_.options(), session)),
      member_(context_, session, *this),
      finder_(context_, *this),
      fetcher_(context_, *this),
      deliver_alarm_(context_, [this] { Deliver(); }),
      commit_alarm_(context_, [this] { member_.Commit(); }),
      start_alarm_(context_, [this] { StartCommittedPartitions(); }),
      topics_alarm_(context_, [this] { WarnOfMissingTopics(); }),
      last_sent_(context_.Now()) {}

void HostedConsumer::Tick() {
  CheckRights();
  if (phase_ >= Phase::kClosing) return;
  const MonoTime now = context_.Now();
  const uint32_t timeout_ms = context_.options().subscription().progress_timeout_ms();
  if (const absl::Status contact = member_.CheckContact(); !contact.ok()) return Close(contact);
  if (window_.Waited(now) >= timeout_ms * kMillisecond)
    return Close(MakeError(Reason::CONSUMER_TOO_SLOW, "the oldest reply was not reported within ",
                           timeout_ms, " ms; send the id of every reply in processed"));
  if (now - last_sent_ >= kKeepAliveInterval && !sink_.IsBackedUp()) Send({});
  fetcher_.Tick();
  const bool had_credit = window_.HasCredit();
  window_.Tick(now);
  if (!had_credit && window_.HasCredit()) Deliver();
  context_.RunAt(now + kConsumerTick, [this] { Tick(); });
}

void HostedConsumer::WarnOfMissingTopics() {
  if (phase_ != Phase::kRunning) return;
  for (auto& [topic, why] : subscription_.FindMissingTopics()) {
    v1::ConsumeGroupReply reply;
    reply.set_topic(std::move(topic));
    Send(std::move(reply), why);
  }
  topics_alarm_.Set(context_.Now() + kTopicCheckInterval);
}

absl::Status HostedConsumer::Authorize(Resource::Kind kind, const std::string& name) const {
  return context_.gate().Authorize(context_.caller(), Operation::kRead, {kind, name});
}

void HostedConsumer::CheckRights() {
  if (phase_ >= Phase::kClosing) return;
  absl::Status rights = Authorize(Resource::Kind::kGroup, context_.options().group());
  if (rights.ok()) rights = UsedRights::Check(context_.gate(), context_.caller());
  if (!rights.ok()) Close(rights);
}

absl::Status HostedConsumer::Handle(const v1::ConsumeGroupRequest& request) {
  if (phase_ >= Phase::kClosing) return absl::OkStatus();
  const MonoTime now = context_.Now();
  for (const uint64_t id : request.processed()) {
    VARVE_ASSIGN_OR_RETURN(const bool releasable, window_.Report(now, id));
    commit_alarm_.Set(releasable ? now : now + kCommitInterval);
  }
  if (request.has_paused()) {
    VARVE_RETURN_IF_ERROR(subscription_.SetPaused(request.paused()));
    for (const auto& [key, held] : member_.held()) held->paused = subscription_.IsPaused(*held);
    fetcher_.Tick();
  }
  if (request.has_loop()) member_.SetLoop(request.loop());
  for (const v1::ConsumeGroupSeek& seek : request.seeks()) VARVE_RETURN_IF_ERROR(Seek(seek));
  if (phase_ == Phase::kDraining && window_.empty()) Close(status_);
  Deliver();
  return absl::OkStatus();
}

absl::Status HostedConsumer::Seek(const v1::ConsumeGroupSeek& seek) {
  const v1::Position& to = seek.position();
  if (!NeedsLookUp(to) && !(to.has_offset() && to.offset() >= 0))
    return MakeError(
        Reason::INVALID_REQUEST,
        "a seek needs start, end, or an offset, timestamp_ms or append_time_ms of at least 0");
  const HeldRef held = member_.FindAnnounced(seek.topic(), seek.partition());
  // The client skips these replies from now on, whether or not the seek succeeds.
  if (held != nullptr) window_.Withdraw(context_.Now(), *held);
  if (held == nullptr || held->revoked || phase_ != Phase::kRunning) {
    commit_alarm_.Set(context_.Now());
    RefuseSeek(seek.topic(), seek.partition(), Reason::PARTITION_NOT_HELD,
               "this member does not read the partition");
    return absl::OkStatus();
  }
  if (held->seeking)
    RefuseSeek(seek.topic(), seek.partition(), Reason::CANCELLED, "a later seek has replaced it");
  const HeldRef restarted = member_.Restart(held);
  restarted->seeking = true;
  finder_.Seek(restarted, to);
  return absl::OkStatus();
}

// From here on the position outlasts the call and the ownership, as a reported reply does.
void HostedConsumer::AnswerSeek(const HeldRef& partition, LogPosition position, bool in_log) {
  v1::ConsumeGroupReply reply;
  reply.set_topic(partition->topic);
  reply.set_partition(partition->partition);
  reply.set_next_offset(position.offset);
  reply.set_sought(true);
  if (in_log && context_.options().client_commits()) {
    *reply.mutable_commit() = member_.NewCommit({{partition, position}});
  } else if (in_log) {
    partition->processed = position;
    partition->committed = {};  // A commit from before the seek may be in flight.
    commit_alarm_.Set(context_.Now());
  }
  Send(std::move(reply));
}

void HostedConsumer::RefuseSeek(const std::string& topic, uint32_t partition, Reason reason,
                                std::string_view why) {
  v1::ConsumeGroupReply reply;
  reply.set_topic(topic);
  reply.set_partition(partition);
  reply.set_sought(true);
  Send(std::move(reply), MakeError(reason, "the seek in partition ", partition, " of topic ",
                                   QuoteText(topic), " did not move the position, because ", why));
}

bool HostedConsumer::WantsRecords() const {
  return phase_ == Phase::kRunning && member_.HasLease() && window_.HasCredit() &&
         !sink_.IsBackedUp();
}

void HostedConsumer::Deliver() {
  // Before a hold, so that the next records are read meanwhile.
  fetcher_.Resume();
  while (WantsRecords()) {
    if (const auto until = window_.HoldUntil(context_.Now())) return deliver_alarm_.Set(*until);
    std::optional<FetchedPart> part = fetcher_.Take(window_.NextLimit());
    if (!part) return;
    SendPart(*std::move(part));
  }
}

void HostedConsumer::SendPart(FetchedPart part) {
  // The records may have been buffered since before a right was taken away.
  absl::Status rights = Authorize(Resource::Kind::kTopic, part.partition->topic);
  if (rights.ok()) rights = Authorize(Resource::Kind::kGroup, context_.options().group());
  if (!rights.ok()) return Close(rights);
  const bool client_commits = context_.options().client_commits();
  if (part.records.empty() && part.gap.ok() && !client_commits) {
    window_.Skip(*part.partition, part.next);
    return commit_alarm_.Set(context_.Now() + kCommitInterval);
  }
  absl::StatusOr<MemoryPermit> memory = context_.Reserve(MemoryUse::kStreams, kOpenReplyBytes);
  if (!memory.ok()) return Drain(memory.status(), kDrainBeforeError);
  v1::ConsumeGroupReply reply;
  reply.set_id(
      window_.Open(context_.Now(), part.partition, part.size, part.next, *std::move(memory)));
  reply.set_topic(part.partition->topic);
  reply.set_partition(part.partition->partition);
  reply.set_next_offset(part.next.offset);
  reply.set_high_watermark(part.high_watermark);
  if (client_commits) *reply.mutable_commit() = member_.NewCommit({{part.partition, part.next}});
  Send(std::move(reply), AtPartition(*part.partition, part.gap), std::move(part.records));
}

// A drain has sent the last replies of all partitions.
void HostedConsumer::OnRevoked(const HeldRef& partition) {
  if (phase_ == Phase::kRunning) SendLastReplies(partition);
}

// The partition's own memory covers these replies.
void HostedConsumer::SendLastReplies(const HeldRef& partition) {
  if (std::exchange(partition->seeking, false))
    RefuseSeek(partition->topic, partition->partition, Reason::PARTITION_NOT_HELD,
               "this member is giving the partition up");
  if (!context_.options().confirm_revocations() || !partition->announced) return;
  v1::ConsumeGroupReply reply;
  reply.set_id(window_.Open(context_.Now(), partition, {}, {}, {}));
  reply.set_topic(partition->topic);
  reply.set_partition(partition->partition);
  reply.set_revoking(true);
  Send(std::move(reply));
}

void HostedConsumer::Send(v1::ConsumeGroupReply reply, const absl::Status& problem,
                          std::string records) {
  last_sent_ = context_.Now();
  sink_.Send(std::move(reply), problem, std::move(records));
}

void HostedConsumer::SendAssignment() {
  v1::ConsumeGroupReply reply;
  member_.ListPartitions(/*only_announced=*/true, reply.mutable_assignment()->mutable_topics());
  Send(std::move(reply));
}

// The next member would find a later end, or may name a later time. So that it skips no records,
// the client gets neither a partition nor its records before such a start is committed.
void HostedConsumer::OnAssignment(const std::vector<HeldRef>& added) {
  if (phase_ != Phase::kRunning) return;
  const bool from_log_start = context_.options().start().start();
  for (const HeldRef& partition : added) {
    partition->announced = from_log_start;
    partition->paused = subscription_.IsPaused(*partition);
  }
  if (from_log_start || added.empty()) SendAssignment();
  finder_.Find(added);
}

void HostedConsumer::StartCommittedPartitions() {
  if (phase_ != Phase::kRunning) return;
  bool started = false;
  for (auto& [partition, position] : std::exchange(starting_, {})) {
    if (partition->revoked) continue;
    if (partition->processed != partition->committed) {
      starting_.emplace_back(std::move(partition), position);
      continue;
    }
    started = partition->announced = true;
    fetcher_.Add(partition, position, absl::OkStatus());
  }
  if (started) SendAssignment();
}

void HostedConsumer::OnPosition(const HeldRef& partition, LogPosition position,
                                const absl::Status& gap) {
  if (partition->processed != partition->committed) commit_alarm_.Set(context_.Now());
  if (!partition->announced) {
    starting_.emplace_back(partition, position);
    return start_alarm_.Set(context_.Now());
  }
  fetcher_.Add(partition, position, gap);
  if (!gap.ok()) Deliver();
}

// A partition that is being drained has refused its seek already.
void HostedConsumer::OnSought(const HeldRef& partition, LogPosition position, bool in_log) {
  if (!std::exchange(partition->seeking, false) || phase_ != Phase::kRunning) return;
  AnswerSeek(partition, position, in_log);
  fetcher_.Add(partition, position, absl::OkStatus());
}

void HostedConsumer::OnOffsetGone(const HeldRef& partition, int64_t offset,
                                  const absl::Status& why) {
  finder_.Reset(partition, offset, why);
}

void HostedConsumer::OnReadFailed(const absl::Status& why) {
  const Reason reason = ReasonOf(why);
  if (reason == Reason::PERMISSION_DENIED || reason == Reason::UNAUTHENTICATED) return Close(why);
  Drain(why, kDrainBeforeError);
}

void HostedConsumer::Drain(const absl::Status& why, Nanos patience) {
  if (phase_ >= Phase::kClosing) return;
  if (std::exchange(phase_, Phase::kDraining) == Phase::kRunning) {
    for (const auto& [key, held] : member_.held())
      if (!held->revoked) SendLastReplies(held);
  }
  status_.Update(why);
  context_.RunAt(context_.Now() + (window_.empty() ? 0 : patience), [this] { Close(status_); });
}

void HostedConsumer::Close(const absl::Status& why) {
  if (phase_ == Phase::kFinished) return;
  const auto is_seeking = [](const auto& entry) { return entry.second->seeking; };
  if (why.ok() && phase_ == Phase::kRunning && std::ranges::any_of(member_.held(), is_seeking))
    return context_.RunAt(context_.Now() + kSeekPollInterval, [this] { Close(absl::OkStatus()); });
  // The outcome of the last commit matters more than a membership that ends meanwhile.
  if (phase_ == Phase::kClosing && status_.ok() && member_.has_joined()) return;
  status_.Update(why);
  if (std::exchange(phase_, Phase::kClosing) == Phase::kClosing) return;
  context_.RunAt(context_.Now() + (status_.ok() ? kCloseTimeout : kCloseTimeoutAfterError), [this] {
    OnClosed(member_.IsCommitted()
                 ? absl::OkStatus()
                 : MakeError(Reason::OUTCOME_UNKNOWN, "the last commit was not confirmed within ",
                             kCloseTimeout / kSecond, " s, so records may be delivered again"));
  });
  member_.Close(/*evict=*/ReasonOf(status_) == Reason::CONSUMER_TOO_SLOW);
}

void HostedConsumer::OnClosed(const absl::Status& commit) {
  if (std::exchange(phase_, Phase::kFinished) == Phase::kFinished) return;
  status_.Update(commit);
  sink_.Finished(status_);
}

}  // namespace varve::server
