#include "server/service/share/dead_letter_writer.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"
#include "server/api/work_pool.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/groups/group_call.h"
#include "server/service/batch_intake.h"

namespace varve::server {
namespace {

constexpr std::string_view kTakesDeadLetters = "errors.deadletterqueue.group.enable";
constexpr int64_t kDeadLettersPerBatch = 1'000;
constexpr size_t kDeadLetterReadBytes = 512 * limits::kKiB;
constexpr Nanos kDeadLetterTimeout = 10 * kSecond;
constexpr Nanos kDeadLetterRetryPause = 500 * kMillisecond;
// Longer than an election, and than the time between two checks of a window's settings.
constexpr Nanos kDeadLetterPatience = 10 * kSecond;

}  // namespace

DeadLetterWriter::DeadLetterWriter(const ShareDeliveryParts& parts, ShareWindow& window,
                                   WindowStore& store, Options options)
    : parts_(parts),
      window_(window),
      store_(store),
      options_(std::move(options)),
      shard_(parts.host.ShardOf(options_.log)) {}

absl::StatusOr<TopicRef> DeadLetterWriter::FindTopic() const {
  TopicRef topic = parts_.catalogue.Find(store_.settings().dead_letter_topic);
  if (!topic) return MakeError(Reason::UNKNOWN_TOPIC, "it does not exist");
  if (EffectiveSetting(kTakesDeadLetters, topic->config) == 0)
    return MakeError(Reason::INVALID_CONFIG, "it lacks the setting ", kTakesDeadLetters, "=true");
  return topic;
}

// The failure is stored first, or a new leader could deliver a record that has a dead letter. A
// coordinator that answers but has no room for the window gets some only if records are archived.
void DeadLetterWriter::Advance() {
  const MonoTime now = parts_.clock.Now();
  if (retry_at_ ? now < *retry_at_ : busy()) return;
  retry_at_.reset();
  failed_ = window_.AwaitingDeadLetters(kDeadLettersPerBatch);
  if (failed_.empty()) {
    failure_ = absl::OkStatus();
    return;
  }
  ticket_ = parts_.forwards.Begin();
  if (ticket_ == nullptr) return failed_.clear();
  store_.AwaitDurable(lifetime_.GuardOn(shard_, [this, now](const absl::Status& stored) {
    stored.ok() || store_.valid_at() >= now ? ReadRecords() : Finish(stored);
  }));
}

void DeadLetterWriter::ReadRecords() {
  if (const auto topic = FindTopic(); !topic.ok()) return Finish(topic.status());
  auto memory = parts_.gate.Reserve(nullptr, MemoryUse::kReplies, 2 * kDeadLetterReadBytes);
  if (!memory.ok()) return Finish(memory.status());
  memory_ = *std::move(memory);
  if (!store_.settings().dead_letter_copies) return Build({}, failed_.back().last + 1);
  Partition* const partition = parts_.host.Find(options_.log);
  if (partition == nullptr) return Finish(parts_.host.WhyMissing(options_.log));
  const Offset from = failed_.front().first;
  partition->Read(
      {from, Term{}}, kDeadLetterReadBytes, Isolation::kReadUncommitted,
      lifetime_.Guard([this, from, log_start = partition->bounds().log_start](
                          const absl::StatusOr<ReadOutcome>& read) {
        if (read.ok() && read->next_offset > from) return Build(read->entries, read->next_offset);
        if (read.ok())
          return Finish(MakeError(Reason::OFFSET_NOT_AVAILABLE, "the log ends at ", from));
        // The letter of a deleted record still names it.
        if (ReasonOf(read.status()) == Reason::OFFSET_OUT_OF_RANGE)
          return Build({}, std::max(from + 1, log_start));
        Finish(AddContext(read.status(), StrCat("reading offset ", from)));
      }));
}

void DeadLetterWriter::DropFrom(Offset end) {
  std::erase_if(failed_, [end](const FailedRange& range) { return range.first >= end; });
  failed_.back().last = std::min(failed_.back().last, end - 1);
}

void DeadLetterWriter::Build(std::vector<Entry> entries, Offset end) {
  const absl::StatusOr<TopicRef> topic = FindTopic();
  if (!topic.ok()) return Finish(topic.status());
  DropFrom(end);
  auto send = lifetime_.GuardOn(
      shard_, [this, to = *topic](const std::vector<PlainRecord>& letters) { Send(*to, letters); });
  parts_.workers.Post(
      std::make_shared<ClientShare>(),
      [origin = options_.origin, failed = failed_, entries = std::move(entries),
       max_bytes = static_cast<size_t>(EffectiveSetting("max.message.bytes", (*topic)->config)),
       send = std::move(send)]() mutable {
        send(MakeDeadLetters(origin, failed, entries, max_bytes));
      });
}

// Kafka picks the same partition.
void DeadLetterWriter::Send(const TopicEntry& topic, const std::vector<PlainRecord>& letters) {
  DropFrom(letters.back().offset + 1);
  const absl::StatusOr<FrameBuffer> batch = BuildBatch(topic, letters, parts_.clock.Wall());
  if (!batch.ok()) return Finish(batch.status());
  memory_ = parts_.gate.Charge(nullptr, MemoryUse::kReplies, batch->payload_bytes());
  const size_t partition = options_.origin.partition.value() % topic.partitions.size();
  GroupCall call;
  call.set_kind(GroupCall::KIND_APPEND_DEAD_LETTERS);
  call.set_dead_letter_topic(topic.name);
  call.set_dead_letter_partition(static_cast<uint32_t>(partition));
  call.set_dead_letters(batch->payload_view().data(), batch->payload_bytes());
  parts_.links.CallLeader(
      topic.partitions[partition].group, std::move(call), kDeadLetterTimeout,
      parts_.append_dead_letters,
      lifetime_.GuardOn(
          shard_, [this](const absl::StatusOr<GroupAnswer>& answer) { Finish(answer.status()); }));
}

void DeadLetterWriter::Finish(const absl::Status& status) {
  memory_ = MemoryPermit();
  if (failure_.ok()) failing_since_ = parts_.clock.Now();
  failure_ = status;
  size_t archived = 0;
  if (status.ok()) {
    for (const FailedRange& range : std::exchange(failed_, {})) {
      window_.Archive(range);
      archived += static_cast<size_t>(range.last - range.first + 1);
    }
    store_.AwaitDurable([until_stored = ticket_](const absl::Status&) {});
  } else {
    retry_at_ = parts_.clock.Now() + kDeadLetterRetryPause;
  }
  ticket_.reset();
  options_.attempted(archived);
}

// A topic that cannot take letters is reported before the first record fails.
void DeadLetterWriter::AddCondition(std::vector<Condition>* out) const {
  const MonoTime now = parts_.clock.Now();
  const std::string& name = store_.settings().dead_letter_topic;
  if (name.empty() || store_.valid_at() < now - kDeadLetterPatience) return;
  const Nanos age = failure_.ok() ? 0 : now - failing_since_;
  absl::Status why = FindTopic().status();
  if (age >= kDeadLetterPatience) why.Update(failure_);
  if (why.ok()) return;
  out->push_back({ConditionCode::kDeadLettersBlocked, age,
                  StrCat("share group \"", EscapeText(options_.origin.group),
                         "\" cannot write to topic \"", name, "\": ", MessageOf(why)),
                  NodeId{}, options_.log});
}

void AppendDeadLetters(BrokerService& broker, const Clock& clock, GroupCall call,
                       Reply<GroupAnswer> reply) {
  RequestContext context;
  context.identity.method = LoginMethod::kInternal;
  context.listener = "share";
  context.deadline = clock.Now() + kDeadLetterTimeout;
  context.cancellation = std::make_shared<Cancellation>();
  ProduceRequest request;
  request.topic = std::move(*call.mutable_dead_letter_topic());
  request.items.push_back(
      {PartitionId(call.dead_letter_partition()), FrameBuffer::Copy(call.dead_letters())});
  broker.Produce(std::move(context), std::move(request),
                 [reply = std::move(reply)](const absl::StatusOr<ProduceReply>& got) mutable {
                   const absl::Status status = got.ok() ? got->results.at(0).status : got.status();
                   status.ok() ? reply(GroupAnswer{}) : reply(status);
                 });
}

}  // namespace varve::server
