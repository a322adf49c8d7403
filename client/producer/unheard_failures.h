// UnheardFailures: the failed records of one producer that the program has not heard of.
#ifndef VARVE_CLIENT_PRODUCER_UNHEARD_FAILURES_H_
#define VARVE_CLIENT_PRODUCER_UNHEARD_FAILURES_H_

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "client/core/client_core.h"
#include "client/producer/failure_tally.h"

namespace varve::client {

// A failure is returned to the first flush that has waited for its record, and also to the next
// flush of the thread that sent the record. The failures of a SendScope are returned to that scope
// alone. If no flush comes soon, the failure is reported as a problem. Thread-safe.
class UnheardFailures : public WeaklyHeld<UnheardFailures> {
 public:
  UnheardFailures(std::shared_ptr<ClientCore> core, bool reports_problems)
      : WeaklyHeld(std::move(core)), reports_problems_(reports_problems) {}
  ~UnheardFailures();

  // From now on, the commits of the client's consumers wait for this producer's records, and do not
  // pass its failures. Call it before the first record.
  void HoldBackCommits(std::function<void(ClientOutputs::Done)> await_reports);
  // For records without a callback.
  void Add(const OriginRun& run, const Status& error);
  // No flush returns these two kinds, but they hold back commits until the program receives them.
  void AddCalledBack(const RecordOrigin& origin, const Status& error);
  // Returns what Send must return. `caller` may be null.
  Status AddRefusal(RecordSender* caller, const Status& error);
  // Takes over the failures of a scope that nobody will ask about.
  void Adopt(const FailureTally& failures);
  // The result of a flush whose records are all reported. Only the program may examine it, because
  // that lets commits pass the failure. `caller` may be null. A handler may have sent through
  // threads of its own, which no scope can follow. With `scope_began`, its flush therefore also
  // gets the latest failure of any thread, if that came afterwards.
  Status TakeForFlush(RecordSender* caller, FlushNumber flush,
                      std::optional<MonoTime> scope_began = std::nullopt);
  // The same for Close, which is the last chance to return the failures of other threads. `waited`
  // is the result of its wait for the records.
  Status TakeForClose(RecordSender* caller, const Status& waited);
  // Nobody learns of the failures up to this flush.
  void Forget(FlushNumber flush);

 private:
  void UpdateWatches(const std::function<void(UnreceivedFailures&)>& update);
  void HoldBack(ThreadNumber sender, FlushNumber flush, Moment sent, const Status& error);
  // These need the mutex.
  FailureTally TakeForThread(RecordSender* caller, FlushNumber flush);
  // Returns the copy of `result` that holds back commits in place of the records' own failures.
  // With `threads_from`, the result stands for the threads' failures from that flush on.
  Status HandToProgram(RecordSender* caller, FlushNumber flush, const Status& result,
                       std::optional<FlushNumber> threads_from);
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
  FailureTally latest_of_thread_;
  MonoTime latest_of_thread_at_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_UNHEARD_FAILURES_H_
