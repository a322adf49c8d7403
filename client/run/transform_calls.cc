#include "client/run/transform_calls.h"

#include <algorithm>
#include <utility>

#include "client/core/status_mapping.h"
#include "client/producer/send_scope.h"
#include "client/run/dead_letters.h"
#include "client/run/handler_failures.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

TransformCalls::RecordId IdOfInput(const ReadRecord& record) {
  return {{std::string(record.topic), record.partition}, record.offset};
}

const ConsumerMember::Holding* FindHolding(const ConsumerCore::LoopView& view,
                                           const TopicPartition& partition) {
  const auto at =
      std::ranges::lower_bound(view.partitions, partition, {}, &ConsumerMember::Holding::partition);
  return at == view.partitions.end() || at->partition != partition ? nullptr : &*at;
}

}  // namespace

TransformCalls::TransformCalls(ConsumerCore& consumer, const Handler& handler,
                               const TransformOptions& options, const std::string& name,
                               std::function<bool()> stopping)
    : consumer_(consumer),
      client_(*consumer.reader().client()),
      handler_(handler),
      options_(options),
      name_(name),
      stopping_(std::move(stopping)),
      rule_(options.retries, options.backoff, options.reports_outages) {}

Result<bool> TransformCalls::Handle(const ReadRecord& record, TransformBatch& batch,
                                    TransformState& state) {
  const auto known = failures_.empty() ? failures_.end() : failures_.find(IdOfInput(record));
  const Failure* failure = known == failures_.end() ? nullptr : &known->second;
  if (failure == nullptr || failure->final_error.ok()) {
    if (failure != nullptr) ++consumer_.loop().counters().retries;
    TransformOutput output(batch, state);
    const OutageRule::Call call = rule_.Begin();
    SendScope sends;
    Status error = CallWithoutThrowing([&] {
      // This saves the copy of a record that cannot be a dead letter.
      if (record.headers.empty()) return handler_(record, output);
      return handler_(OriginalRecord(record), output);
    });
    if (!batch.call_error().ok()) error = batch.call_error();
    if (!state.call_error().ok()) error = state.call_error();
    if (error.ok()) {
      if (sends.used()) sends.Finish(consumer_.HoldCommits());
      state.Keep(batch.size());
      batch.Keep(record);
      OnSuccess(call, known);
      return true;
    }
    const bool lacks_state_topic = !state.call_error().ok() && !state.enabled();
    const bool counts = state.Drop();
    batch.Drop();
    if (lacks_state_topic) return error;
    if (!counts) return false;
    failure = OnFailure(record, error);
    if (failure == nullptr) return false;
  }
  const Status added = AddDeadLetter(record, *failure, batch);
  if (!added.ok()) return UnfinishedRecordError(OriginalRecord(record), added);
  return true;
}

void TransformCalls::OnSuccess(OutageRule::Call call, Failures::iterator known) {
  const bool has_failed = known != failures_.end();
  // The rule needs the time only after a failure, and the clock takes longer than a quick handler.
  const MonoTime now = has_failed || rule_.is_failing() ? client_.Now() : MonoTime();
  const bool outage_ended = rule_.Succeed(call, has_failed ? &known->second.history : nullptr, now);
  if (has_failed) failures_.erase(known);
  if (!outage_ended) return;
  client_.ReportProblem(DescribeEndOfOutage(name_));
  for (auto& [id, failure] : failures_)
    if (!failure.counted) failure.due = std::min(failure.due, failure.failed + rule_.backoff());
}

const TransformCalls::Failure* TransformCalls::OnFailure(const ReadRecord& record,
                                                         const Status& error) {
  ++consumer_.loop().counters().failures;
  const std::string text =
      StrCat(DescribeRecord(OriginalRecord(record)), " has failed: ", error.ToString());
  Failure& failure = failures_[IdOfInput(record)];
  failure.failed = client_.Now();
  const bool excused =
      !IsPermanentFailure(error) && (IsOutageOfCluster(error) || IsInterrupted(record));
  const OutageRule::Verdict verdict =
      excused ? rule_.Excuse(failure.history, failure.failed, random_->Next())
              : rule_.Fail(failure.history, error, failure.failed, random_->Next());
  if (verdict.gives_up) {
    failure.final_error = error;
    return &failure;
  }
  failure.counted = verdict.counts;
  failure.due = failure.failed + verdict.pause;
  if (verdict.outage_began) client_.ReportProblem(DescribeOutage(name_, text));
  client_.Log(LogLevel::kWarning, text);
  return nullptr;
}

bool TransformCalls::IsInterrupted(const ReadRecord& record) const {
  const ConsumerCore::LoopView view = consumer_.ViewForLoop();
  const ConsumerMember::Holding* holding = FindHolding(view, IdOfInput(record).first);
  return stopping_() || holding == nullptr || holding->taken || holding->paused;
}

Status TransformCalls::AddDeadLetter(const ReadRecord& record, const Failure& failure,
                                     TransformBatch& batch) {
  const std::string& topic = options_.dead_letter_topic;
  if (topic.empty() || IsLostOutput(failure.final_error)) return failure.final_error;
  if (!failure.letter_refusal.ok()) return failure.letter_refusal;
  const Result<OwnedRecord> letter =
      MakeDeadLetter(record, failure.final_error, topic, consumer_.options().group);
  if (!letter.ok()) return letter.status();
  if (Status added = batch.Add(*letter); !added.ok()) return added;
  batch.Keep(record);
  consumer_.letters().Note(record);
  letters_.push_back({IdOfInput(record), DescribeDeadLetter(record, failure.final_error, topic)});
  return {};
}

std::set<TopicPartition> TransformCalls::WaitingPartitions() const {
  std::set<TopicPartition> waiting;
  for (const auto& [id, failure] : failures_)
    if (failure.due > client_.Now()) waiting.insert(id.first);
  return waiting;
}

MonoTime TransformCalls::NextRetry() const {
  const MonoTime now = client_.Now();
  MonoTime next = now + kLoopCheckInterval;
  for (const auto& [id, failure] : failures_)
    if (failure.due > now) next = std::min(next, failure.due);
  return next;
}

void TransformCalls::ForgetOtherPartitions(const ConsumerCore::LoopView& view) {
  std::erase_if(failures_,
                [&](const auto& item) { return FindHolding(view, item.first.first) == nullptr; });
}

Status TransformCalls::NoteRefusal(const RecordId& input, const Status& refusal) {
  if (!BlamesRecord(refusal)) {
    const auto& [partition, offset] = input;
    return UnfinishedRecordError(
        {.topic = partition.topic, .partition = partition.partition, .offset = offset}, refusal);
  }
  Failure& failure = failures_[input];
  (failure.final_error.ok() ? failure.final_error : failure.letter_refusal) = refusal;
  return {};
}

void TransformCalls::OnCommitted() {
  ++consumer_.loop().counters().commits;
  consumer_.letters().Clear();
  for (const Letter& letter : std::exchange(letters_, {})) {
    failures_.erase(letter.input);
    ++consumer_.loop().counters().dead_letters;
    client_.ReportProblem(letter.description);
  }
}

size_t TransformCalls::OnAborted() {
  consumer_.letters().Clear();
  return std::exchange(letters_, {}).size();
}

}  // namespace varve::client
