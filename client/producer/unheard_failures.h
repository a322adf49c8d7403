// UnheardFailures: the failed records of one producer that the program has not heard of.
#ifndef VARVE_CLIENT_PRODUCER_UNHEARD_FAILURES_H_
#define VARVE_CLIENT_PRODUCER_UNHEARD_FAILURES_H_

#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "client/core/client_core.h"
#include "client/producer/failure_tally.h"

namespace varve::client {

// A failure is returned to the first flush that has waited for its record, and also to the next
// flush of the thread that sent the record. The failures of a SendScope are returned to that scope
// alone. If no flush comes soon, the failure is reported as a problem. Apart from all that, each
// failure goes to the UnreadFailures of its scope, or else of the client's consumers. Thread-safe.
class UnheardFailures : public WeaklyHeld<UnheardFailures> {
 public:
  UnheardFailures(std::shared_ptr<ClientCore> core, bool reports_problems)
      : WeaklyHeld(std::move(core)), reports_problems_(reports_problems) {}
  ~UnheardFailures();

  // From now on, the commits of the client's consumers wait for this producer's records, and do not
  // pass its failures. Call it before the first record.
  void HoldBackCommits(std::function<void(ClientOutputs::Done)> await_reports);
  [[nodiscard]] bool holds_back_commits() const { return holds_back_commits_; }
  void Add(const OriginRun& run, const Status& error);
  // Returns what Send or SendSync must return. `caller` may be null.
  Status AddReturned(RecordSender* caller, const Status& error);
  // The result of a flush whose records are all reported. `caller` may be null.
  Status TakeForFlush(RecordSender* caller, FlushNumber flush);
  // The same for Close. `waited` is the result of its wait for the records.
  Status TakeForClose(RecordSender* caller, const Status& waited);
  // Nobody learns of the failures up to this flush.
  void Forget(FlushNumber flush);

 private:
  void UpdateUnread(RecordSender* sender, const std::function<void(UnreadFailures&)>& update);
  // These need the mutex.
  FailureTally TakeFor(RecordSender* caller, FlushNumber flush);
  FailureTally TakeShared(FlushNumber flush);
  void ScheduleReport();
  void Report();

  const bool reports_problems_;
  bool holds_back_commits_ = false;
  std::mutex mutex_;                 // guards the rest; taken before that of a RecordSender
  FailureTally shared_;              // for the first flush
  FailureTally unreported_;          // those of shared_ that have not been reported as a problem
  bool only_from_log_sink_ = true;   // of unreported_
  FlushNumber first_unflushed_ = 0;  // Earlier failures have left shared_.
  FlushNumber first_remembered_ = 0;
  bool report_scheduled_ = false;
  MonoTime next_report_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_UNHEARD_FAILURES_H_
