// Consumer::Transform: consumes, transforms and produces exactly once.
#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"
#include "client/producer/transaction_session.h"
#include "client/run/consumer_loops.h"
#include "client/run/dead_letters.h"
#include "client/run/handler_failures.h"
#include "common/base/text.h"
#include "varve/consumer.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

constexpr size_t kMostOutputOfOneCall = size_t{256} << 20;
// A transaction takes no further input once its handlers have run this long, or sent this much.
constexpr Nanos kHandlingTimeOfTransaction = kSecond;
constexpr size_t kOutputOfTransaction = size_t{8} << 20;
// The loop looks for a stop between calls of this length. One frozen broker uses up 3 s of it.
constexpr std::chrono::seconds kTransactionCallTimeout{5};

// Whether the brokers would refuse this record in every transaction, but might take others.
bool IsRefusalOfRecord(const Status& status) {
  return status.reason() == "BATCH_TOO_LARGE" || status.reason() == "INVALID_BATCH" ||
         status.reason() == "INVALID_TIMESTAMP";
}

// Whether another transaction with the same records may succeed.
bool MayRepeatTransaction(const Status& status) {
  static const std::set<std::string_view> kTransient{
      "TRANSACTION_ABORTED",      "PARTITION_NOT_HELD",  "UNKNOWN_MEMBER",
      "UNKNOWN_TRANSACTION",      "PRODUCER_STATE_LOST", "OUT_OF_ORDER_SEQUENCE",
      "INVALID_TRANSACTION_STATE"};
  return status.retryable() || kTransient.contains(status.reason());
}

}  // namespace

// The results of one call of the handler.
class TransformBatch {
 public:
  Status Add(const RecordRef& record) {
    bytes += RecordBound(record) + sizeof(OwnedRecord);
    if (bytes > kMostOutputOfOneCall) {
      records.clear();
      return error = PermanentFailure("the handler has sent more than 256 MiB for one record");
    }
    records.push_back({std::string(record.topic), record.partition,
                       std::optional<std::string>(record.key),
                       std::optional<std::string>(record.value), OwnedHeaders(record.headers),
                       record.timestamp_ms});
    return {};
  }

  std::vector<OwnedRecord> records;
  size_t bytes = 0;
  Status error;
};

namespace {

// Everything runs on the thread that calls Transform. The handlers of a poll run before anything is
// sent, so a slow one keeps no transaction open. Each transaction ends before the next poll, in
// which alone partitions are revoked.
class TransformLoop {
 public:
  using Handler = std::function<Status(const ReadRecord&, TransformOutput&)>;

  TransformLoop(std::shared_ptr<ConsumerCore> consumer, TransactionOptions transactions,
                const Handler& handler, const TransformOptions& options)
      : consumer_(std::move(consumer)),
        client_(*consumer_->reader().client()),
        transactions_(std::move(transactions)),
        handler_(handler),
        options_(options),
        name_(StrCat("the transformation ", QuoteText(transactions_.transactional_id))),
        stop_token_(CurrentStopToken() != nullptr ? *CurrentStopToken() : std::stop_token()),
        outage_(client_, name_) {}

  Status Run();

 private:
  using State = TransactionSession::State;
  using RecordId = std::pair<TopicPartition, int64_t>;
  // It outlives an abort, so that the replay does not begin the record's attempts anew.
  struct Failure {
    int64_t count = 0;
    MonoTime due;
    Status final_error;
  };
  // An input whose results belong to the current transaction.
  struct Handled {
    const ReadRecord* input;
    std::vector<OwnedRecord> output;
    Status dead_because;
  };
  static RecordId IdOf(const ReadRecord& record) {
    return {{std::string(record.topic), record.partition}, record.offset};
  }

  Status Turn();
  // Lets the consumer read the partitions whose retries are due. Returns when the next one is.
  MonoTime ReleaseRetries();
  void ForgetOtherPartitions(const ConsumerCore::LoopView& view);
  // Runs the handlers, and puts back the records that are left for a later transaction.
  std::vector<Handled> HandleAll(const Records& records, const ConsumerCore::LoopView& view);
  // Nullopt if the record stays unfinished.
  std::optional<Handled> Handle(const ReadRecord& record, size_t* bytes);
  Status SendAndCommit(const std::vector<Handled>& handled);
  // Aborts, and decides whether the loop goes on. `suspect` is the input of the failed record.
  Status Recover(const Status& cause, const std::vector<Handled>& handled, const Handled* suspect);
  void OnCommitted(const std::vector<Handled>& handled);
  // Repeats a call while it times out, and after a stop for kLoopCloseTimeout more.
  Status Persist(const std::function<Status()>& call);
  void OpenSession();
  void CloseSession();
  [[nodiscard]] bool stopping() const {
    return consumer_->loop().stop_requested() || stop_token_.stop_requested() || !error_.ok();
  }

  const std::shared_ptr<ConsumerCore> consumer_;
  ClientCore& client_;
  const TransactionOptions transactions_;
  const Handler& handler_;
  const TransformOptions options_;
  const std::string name_;
  const std::stop_token stop_token_;
  const std::unique_ptr<Random> random_ = SystemRandom();
  OutageReport outage_;
  std::shared_ptr<TransactionSession> session_;
  std::map<RecordId, Failure> failures_;
  size_t most_ = 1;     // records of the next poll; it follows the handler's speed
  size_t singles_ = 0;  // so many transactions take one record each, to find a refused one
  uint32_t aborts_in_a_row_ = 0;
  std::optional<MonoTime> give_up_at_;
  Status error_;  // of a record that has failed for good
};

Status TransformLoop::Run() {
  const StopScope uninterrupted({});
  const LoopControl::Thread member(consumer_->loop());
  OpenSession();
  Status result;
  while (result.ok() && !stopping()) result = Turn();
  CloseSession();
  const Status closed = consumer_->EndLoop();
  if (result.ok()) result = error_.ok() ? closed : error_;
  if (!result.ok()) client_.ReportProblem(StrCat(name_, " has ended: ", result.ToString()));
  return result;
}

void TransformLoop::OpenSession() {
  session_ = std::make_shared<TransactionSession>(consumer_->reader().client(), transactions_,
                                                  ProducerHooks());
}

void TransformLoop::CloseSession() {
  // The transaction's timeout aborts what this does not, and the consumer is rewound either way.
  (void)session_->Close(std::chrono::seconds(1));
}

Status TransformLoop::Turn() {
  if (session_->state() == State::kNone) {
    // It comes before the first poll, because it aborts the transaction of an earlier instance.
    const Status begun = session_->Begin(consumer_, kTransactionCallTimeout);
    if (!begun.ok()) outage_.Note(begun);
    if (!begun.ok()) return begun.retryable() ? Status() : begun;
  }
  const MonoTime next_retry = ReleaseRetries();
  ConsumerCore::LoopView view;
  const Result<Records> records =
      PollWithoutThrowing(*consumer_, singles_ > 0 ? 1 : most_, true, &view);
  if (!Consumer::CanContinue(records.status())) return records.status();
  ForgetOtherPartitions(view);
  const bool idle = !records.ok() || records->empty();
  if (!records.ok() || (idle && aborts_in_a_row_ == 0)) outage_.Note(records.status());
  // Transaction markers and gaps move a position too.
  if (idle && view.has_uncommitted) return SendAndCommit({});
  if (!idle) return SendAndCommit(HandleAll(*records, view));
  consumer_->loop().Wait(next_retry);
  return {};
}

MonoTime TransformLoop::ReleaseRetries() {
  const MonoTime now = client_.Now();
  MonoTime next = now + kLoopCheckInterval;
  ConsumerCore::LoopUpdate update;
  for (const auto& [id, failure] : failures_) {
    if (failure.due <= now) continue;
    update.throttled.insert(id.first);
    next = std::min(next, failure.due);
  }
  consumer_->UpdateLoop(update);
  return next;
}

void TransformLoop::ForgetOtherPartitions(const ConsumerCore::LoopView& view) {
  std::erase_if(failures_, [&](const auto& item) {
    const auto& [partition, offset] = item.first;
    const auto at = std::ranges::lower_bound(view.partitions, partition, {},
                                             &ConsumerMember::Holding::partition);
    return at == view.partitions.end() || at->partition != partition;
  });
}

std::vector<TransformLoop::Handled> TransformLoop::HandleAll(const Records& records,
                                                             const ConsumerCore::LoopView& view) {
  const MonoTime deadline = client_.Now() + kHandlingTimeOfTransaction;
  std::vector<Handled> handled;
  std::map<TopicPartition, int64_t> left;  // the first unfinished record of each partition
  size_t bytes = 0;
  bool full = false;
  for (const ReadRecord& record : records) {
    if (!left.empty() && left.contains(IdOf(record).first)) continue;
    full =
        full || (!handled.empty() && (bytes >= kOutputOfTransaction || client_.Now() >= deadline));
    std::optional<Handled> one = full || stopping() ? std::nullopt : Handle(record, &bytes);
    if (one) {
      handled.push_back(*std::move(one));
    } else {
      left.insert(IdOf(record));
    }
  }
  // Putting records back costs what was fetched ahead, so the next poll takes fewer.
  if (full) most_ = std::max<size_t>(handled.size() / 2, 1);
  const bool has_time = client_.Now() < deadline - kHandlingTimeOfTransaction / 2;
  if (records.size() == most_ && has_time && bytes < kOutputOfTransaction / 2) most_ *= 2;
  ConsumerCore::LoopUpdate update;
  for (const ConsumerMember::Holding& holding : view.partitions) {
    const auto at = left.find(holding.partition);
    if (at != left.end()) update.put_back.push_back({at->first, holding.seek_number, at->second});
  }
  for (const auto& [id, failure] : failures_)
    if (failure.due > client_.Now()) update.throttled.insert(id.first);
  consumer_->UpdateLoop(update);
  return handled;
}

std::optional<TransformLoop::Handled> TransformLoop::Handle(const ReadRecord& record,
                                                            size_t* bytes) {
  const auto known = failures_.empty() ? failures_.end() : failures_.find(IdOf(record));
  Status error = known == failures_.end() ? Status() : known->second.final_error;
  if (error.ok()) {
    TransformBatch collected;
    TransformOutput output(collected);
    error = CallWithoutThrowing([&] { return handler_(OriginalRecord(record), output); });
    if (!collected.error.ok()) error = collected.error;
    if (error.ok()) {
      *bytes += collected.bytes;
      return Handled{&record, std::move(collected.records), Status()};
    }
    Failure& failure = failures_[IdOf(record)];
    if (const std::optional<Nanos> pause = RetryRule{options_.retries, options_.backoff}.PauseAfter(
            ++failure.count, error, random_->Next())) {
      failure.due = client_.Now() + *pause;
      client_.Log(LogLevel::kWarning,
                  StrCat(DescribeRecord(record), " has failed: ", error.ToString()));
      return std::nullopt;
    }
    failure.final_error = error;
  }
  Result<OwnedRecord> letter =
      options_.dead_letter_topic.empty()
          ? error
          : MakeDeadLetter(record, error, options_.dead_letter_topic, consumer_->options().group);
  if (!letter.ok()) {
    error_ = UnfinishedRecordError(record, letter.status());
    return std::nullopt;
  }
  *bytes += RecordBound(*letter);
  return Handled{&record, {*std::move(letter)}, error};
}

Status TransformLoop::SendAndCommit(const std::vector<Handled>& handled) {
  consumer_->letters().Clear();
  for (const Handled& one : handled) {
    if (!one.dead_because.ok()) consumer_->letters().Note(*one.input);
    for (const OwnedRecord& record : one.output) {
      const Status accepted = session_->Send(record, nullptr);
      if (accepted.ok()) continue;
      // After an earlier record has failed, Send returns that record's error.
      return Recover(accepted, handled, session_->state() == State::kOpen ? &one : nullptr);
    }
  }
  const Status committed = Persist([this] {
    const Status status = session_->Commit(kTransactionCallTimeout);
    // A record's own timeout has failed the transaction, unlike that of the call.
    const bool failed =
        status.reason() == "DEADLINE_EXCEEDED" && session_->state() == State::kFailed;
    return failed ? Error(Reason::TRANSACTION_ABORTED, status.message()) : status;
  });
  if (!committed.ok()) return Recover(committed, handled, nullptr);
  OnCommitted(handled);
  return {};
}

Status TransformLoop::Persist(const std::function<Status()>& call) {
  while (true) {
    const Status status = call();
    if (status.reason() != "DEADLINE_EXCEEDED") return status;
    outage_.Note(status);
    if (stopping() && !give_up_at_) give_up_at_ = client_.Now() + ToNanos(kLoopCloseTimeout);
    if (give_up_at_ && client_.Now() >= *give_up_at_) return status;
  }
}

void TransformLoop::OnCommitted(const std::vector<Handled>& handled) {
  outage_.Note({});
  aborts_in_a_row_ = 0;
  singles_ -= std::min(singles_, handled.size());
  for (const Handled& one : handled) {
    if (failures_.empty()) break;
    failures_.erase(IdOf(*one.input));
    if (!one.dead_because.ok())
      client_.ReportProblem(
          DescribeDeadLetter(*one.input, one.dead_because, options_.dead_letter_topic));
  }
}

Status TransformLoop::Recover(const Status& cause, const std::vector<Handled>& handled,
                              const Handled* suspect) {
  if (give_up_at_ && client_.Now() >= *give_up_at_) return cause;
  Status aborted = Persist([this] { return session_->Abort(kTransactionCallTimeout); });
  if (aborted.reason() == "TRANSACTION_COMMITTED") {
    OnCommitted(handled);
    return {};
  }
  if (!aborted.ok()) {
    // A new session would fence the newer instance in turn, so PRODUCER_FENCED must end the loop.
    if (stopping() || !MayRepeatTransaction(aborted)) return aborted;
    CloseSession();
    OpenSession();
    // The brokers refuse the records of an id that has expired like those of a fenced one.
    if (aborted.reason() == "UNKNOWN_TRANSACTION") return {};
  }
  if (IsRefusalOfRecord(cause) && !handled.empty()) {
    if (suspect == nullptr && handled.size() == 1) suspect = &handled.front();
    // A broker refuses a whole batch, whose other records may be good.
    singles_ = suspect == nullptr ? handled.size() : 0;
    if (suspect == nullptr) return {};
    if (!suspect->dead_because.ok()) return UnfinishedRecordError(*suspect->input, cause);
    failures_[IdOf(*suspect->input)].final_error = cause;
    return {};
  }
  if (!MayRepeatTransaction(cause)) return cause;
  outage_.Note(cause);
  client_.Log(LogLevel::kWarning, StrCat(name_, " repeats a transaction: ", cause.ToString()));
  const MonoTime resume =
      client_.Now() + std::min<Nanos>(aborts_in_a_row_++, 10) * 100 * kMillisecond;
  while (!stopping() && client_.Now() < resume) consumer_->loop().Wait(resume);
  return {};
}

}  // namespace
}  // namespace client

inline namespace v0 {

Status TransformOutput::Send(const RecordRef& record) { return batch_.Add(record); }

Status Consumer::TransformLoop(
    const std::string& transactional_id,
    const std::function<Status(const ReadRecord&, TransformOutput&)>& handler,
    const TransformOptions& options) {
  TransactionOptions transactions{.transactional_id = transactional_id};
  // All output of a transaction fits, so Send never waits for memory during an outage.
  transactions.producer.buffer_bytes = 2 * client::kMostOutputOfOneCall;
  Status status = transactions.Validate();
  if (status.ok()) status = client::RetryRule{options.retries, options.backoff}.Validate();
  if (status.ok() && core_->options().redelivery.probability > 0)
    status = client::Error(Reason::INVALID_CONFIG,
                           "redelivery: would make Transform store results twice");
  if (status.ok()) status = client::BeginConsumerLoop(*core_, options.dead_letter_topic, true);
  if (!status.ok()) return status;
  return client::TransformLoop(core_, std::move(transactions), handler, options).Run();
}

}  // namespace v0
}  // namespace varve
