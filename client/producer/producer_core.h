// ProducerCore: what a Producer does behind its handle.
#ifndef VARVE_CLIENT_PRODUCER_PRODUCER_CORE_H_
#define VARVE_CLIENT_PRODUCER_PRODUCER_CORE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "client/core/client_core.h"
#include "client/core/records_access.h"
#include "client/core/standstill_watch.h"
#include "client/producer/batch_size_limit.h"
#include "client/producer/delivery_reports.h"
#include "client/producer/memory_budget.h"
#include "client/producer/pending_records.h"
#include "client/producer/produce_link.h"
#include "client/producer/producer_topic.h"
#include "client/producer/topic_table.h"
#include "client/producer/unheard_failures.h"
#include "varve/producer.h"

namespace varve::client {

struct TopicInfo;

// Threads call Send; the executor (the "sender") decides which batch goes where and when. Methods
// in the first part are thread-safe, all others run on the executor. Whatever happens to a
// partition ends in Dispatch, which decides what comes next.
class ProducerCore : public ProduceLinkOwner, public WeaklyHeld<ProducerCore> {
 public:
  // With a transactional id, all records belong to transactions, whose pairs AdoptPair names.
  ProducerCore(std::shared_ptr<ClientCore> core, ProducerOptions options, ProducerHooks hooks,
               std::string transactional_id = {});

  Status Send(const RecordRef& record, DeliveryCallback callback);
  // These serve the program's own Producer and Output. After HoldBackCommits, commits wait for the
  // records, and do not pass a returned error unless the program examines that very object.
  void HoldBackCommits();
  [[nodiscard]] bool holds_commits() const { return unheard_->holds_back_commits(); }
  Status SendForProgram(const RecordRef& record, DeliveryCallback callback);
  Result<Delivery> SendSync(const RecordRef& record);
  Status NoteReturned(const Status& error) { return unheard_->AddReturned(Caller(), error); }
  void SetSpaceCallback(std::function<void()> callback);
  Status Flush(std::chrono::milliseconds timeout);
  // Waits until no record is pending, and does not report failed ones.
  Status AwaitReports(std::chrono::milliseconds timeout);
  // For little longer than the delivery timeout.
  void FlushAsync(std::function<void(const Status&)> done);
  Status Close(std::chrono::milliseconds timeout);
  // Closes for a destructor, which cannot return an error, and reports losses as a problem. It
  // waits until each record is stored or has expired.
  void CloseAndReport();
  [[nodiscard]] const std::shared_ptr<ClientCore>& client() const { return core_; }
  [[nodiscard]] bool InExecutor() const { return core_->executor().InExecutor(); }
  [[nodiscard]] ProducerStats stats() const;
  [[nodiscard]] std::chrono::milliseconds delivery_timeout() const {
    return options_.delivery_timeout;
  }

  // Grows while a quota or a slow link holds records back. A wait during which it grew is repeated.
  [[nodiscard]] uint64_t throttles() const { return throttles_; }

  // Fails, soon, all that was accepted and is not reported yet.
  void GiveUp(const Status& why);
  // Fails the transaction, if there is one.
  void NoteFailure(const Status& status);
  // The first failure of a record since AdoptPair: the transaction lacks it, and can only be
  // aborted. OK without any.
  [[nodiscard]] Status transaction_failure() const;
  // On the executor, with all reported: another transaction begins, under this pair.
  void AdoptPair(const ProducerPair& pair);

  PartitionWindow::Attempt BatchToSend(ProduceLink& link, ProducerPartition& partition) override;
  [[nodiscard]] bool HasLittleToSend() const override;
  void OnTurnOver(ProducerPartition& partition) override { Dispatch(partition); }
  void OnAck(ProduceLink& link, ProducerPartition& partition, uint64_t attempt, Ack ack) override;
  void OnThrottled(ProducerPartition& partition) override;
  void OnRefused(ProducerPartition& partition, const Status& status) override;
  void OnMoved(ProduceLink& link, const std::vector<ProducerPartition*>& unsent) override;
  void OnClosed(ProduceLink& link, const Status& status,
                const std::vector<ProducerPartition*>& in_flight,
                const std::vector<ProducerPartition*>& unsent) override;

 private:
  struct Route {  // to one broker
    std::shared_ptr<ProduceLink> link;
    uint32_t failures = 0;
    MonoTime not_before;
  };

  Status SendThroughHook(const RecordRef& record, DeliveryCallback callback,
                         ReportedBy reported_by);
  Status Accept(const RecordRef& record, DeliveryCallback callback, ReportedBy reported_by);
  // Counts a record as pending, until RemovePending.
  RecordOrigin AddPending(ReportedBy reported_by);
  void RemovePending(std::span<const OriginRun> runs);
  // The calling scope or thread; may be null.
  [[nodiscard]] RecordSender* Caller() const;
  Status AwaitFlush(FlushNumber flush, std::chrono::milliseconds timeout);
  Status CloseFor(RecordSender* caller, std::chrono::milliseconds timeout);
  Status Reserve(size_t bytes);
  void RunSpaceCallback();
  [[nodiscard]] bool MayBlock() const;
  // Queues the record, whose `bytes` are reserved. Consumes the callback on success only.
  Status Enqueue(const RecordRef& record, size_t bytes, DeliveryCallback& callback,
                 const RecordOrigin& origin);
  // Runs Dispatch on the calling thread if the executor is idle, and says whether it has.
  bool DispatchHere(ProducerPartition& partition);
  // Refreshes the topic's metadata and waits for the reply, briefly. Not on the executor.
  void AwaitMetadata(ProducerTopic& topic);

  void ResolveTopic(ProducerTopic& topic, uint32_t failures);
  void OnTopicAnswer(ProducerTopic& topic, uint32_t failures, const Status& status,
                     const TopicInfo* info);
  // Retires the topic if it was resolved and `why` says that it is gone. Records accepted so far
  // fail; later ones go to the next topic with this name.
  bool DropIfDeleted(ProducerTopic& topic, const Status& why);
  void ExpireWaiting(ProducerTopic& topic);
  void FailWaiting(ProducerTopic& topic, WaitingRecord& record, const Status& status);

  // Decides what happens next with a partition, unless it waits for something.
  void Dispatch(ProducerPartition& partition);
  // Takes the next batch from the queue, numbered and built. Null if there is none to send.
  std::unique_ptr<ProducerBatch> BuildNextBatch(ProducerPartition& partition);
  // An attempt failed, and none is under way any more.
  void Recover(ProducerPartition& partition);
  // Whether so little is under way that lingering would only add latency.
  [[nodiscard]] bool Idle() const;
  [[nodiscard]] bool SendNow(const ProducerPartition& partition,
                             const PartitionQueue::Waiting& waiting) const;
  void Linger(ProducerPartition& partition, MonoTime created);
  void WakeLingering();
  void SeekLeader(ProducerPartition& partition);
  void Pause(ProducerPartition& partition, Nanos delay);
  [[nodiscard]] bool transactional() const { return !transactional_id_.empty(); }
  // Whether the partition has a producer id to go on with; without, it waits for one. A transaction
  // has one only, and is given up.
  bool HasPair(ProducerPartition& partition);
  void AskForPair(uint32_t failures);
  void OnPair(const Status& status, const ProducerPair& pair, uint32_t failures);
  void ArmDeadline(ProducerPartition& partition, MonoTime deadline);
  void Expire(ProducerPartition& partition);
  // A broker has stored a batch that was created `age` ago.
  void ExtendDeadlinesIfSlow(Nanos age);
  // What is under way has changed.
  void Recount(ProducerPartition& partition);
  void Report(ProducerPartition& partition, PartitionWindow::Endings endings, const Ack& ack);
  void Complete(ProducerPartition& partition, std::unique_ptr<ProducerBatch> batch, const Ack& ack);
  void QueueReports(DeliveryReports::Group group);
  void FailAll(ProducerPartition& partition, const Status& status);
  void FailEverything(const Status& status);
  void Finished(const DeliveryReports::Group& group);
  void FlushLingering();
  // Logs a failed attempt, unless all pending records come from a log sink.
  void Warn(std::string_view text);
  [[nodiscard]] bool OnlyLogSinkWaits() const;
  void CheckStandstill();
  // Looks every now and then whether brokers that owe an answer still lead, while one does.
  void ArmWatch();
  void Watch();
  void AskAbout(const std::shared_ptr<ProduceLink>& link);
  void OnLeaders(ProduceLink& link, const TopicInfo& topic);
  // Not on the executor. Returns when every record has been reported.
  void AwaitShutdown();
  void Shutdown();
  Route& RouteTo(const std::string& address) { return routes_[address]; }

  const ProducerOptions options_;
  const ProducerHooks hooks_;
  const std::string transactional_id_;
  const Nanos delivery_timeout_;
  MemoryBudget budget_;

  TopicTable topics_;
  DeliveryReports reports_;
  // The hooks within Send, the space callback, and the callbacks of FlushAsync.
  const std::shared_ptr<CallbackGate> callbacks_ = std::make_shared<CallbackGate>();

  PendingRecords pending_;  // accepted and not yet reported
  std::atomic<uint64_t> pending_of_log_sink_{0};
  const std::shared_ptr<UnheardFailures> unheard_;
  std::atomic<int> flushing_{0};
  std::atomic<bool> closed_{false};
  std::atomic<bool> shut_down_{false};

  std::atomic<uint64_t> accepted_{0}, delivered_{0}, failed_{0}, batches_{0}, resent_{0};
  std::atomic<uint64_t> bytes_sent_{0}, duplicates_{0}, reconnects_{0};
  std::atomic<uint64_t> duplicates_avoided_{0}, producer_ids_{0}, throttles_{0};

  std::atomic<bool> transaction_failed_{false};
  mutable std::mutex transaction_mutex_;
  Status transaction_failure_;  // under transaction_mutex_

  // Executor only.
  StandstillWatch standstill_;
  std::function<void()> space_callback_;
  std::map<std::string, Route> routes_;
  std::vector<std::shared_ptr<ProduceLink>> draining_;  // moved, not yet closed
  std::vector<ProducerPartition*> lingering_;
  bool watching_ = false;
  MonoTime next_extension_;
  BatchSizeLimit batch_limit_{options_.batch_bytes};
  ProducerPair pair_;  // the newest
  bool asking_for_pair_ = false;
  std::vector<ProducerPartition*> without_pair_;  // waiting for one
  size_t in_flight_bytes_ = 0;
  size_t in_flight_batches_ = 0;
};

// Sends one record, as `send` does, and waits for its report. Never from a callback.
Result<Delivery> SendAndWait(const ProducerCore& core,
                             const std::function<Status(DeliveryCallback)>& send);

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_PRODUCER_CORE_H_
