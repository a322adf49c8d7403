// How ProducerCore gets the producer ids under which partitions number their batches.
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "client_wire/log.pb.h"

namespace varve::client {

// One id serves all partitions. One of them may need another; the others keep theirs.
bool ProducerCore::HasPair(ProducerPartition& partition) {
  if (pair_ != ProducerPair{} && pair_ != partition.window.pair()) {
    partition.window.Adopt(pair_);
    return true;
  }
  if (transactional()) {
    FailAll(partition,
            Error(Reason::TRANSACTION_ABORTED,
                  "an earlier record of the transaction failed: it can only be aborted"));
    return false;
  }
  partition.waiting = true;
  without_pair_.push_back(&partition);
  AskForPair(0);
  return false;
}

void ProducerCore::AskForPair(uint32_t failures) {
  if (std::exchange(asking_for_pair_, true)) return;
  const auto reply = std::make_shared<wire::InitProducerReply>();
  const auto done = [reply, failures](ProducerCore& self, const Status& status, const auto&) {
    const ProducerPair pair{reply->producer_id(), static_cast<int16_t>(reply->producer_epoch())};
    self.OnPair(status, pair, failures);
  };
  // It may be asked twice: an id that nobody uses does no harm.
  core_->Call(CallKind::kRead, "/varve.v1.LogService/InitProducer",
              std::make_shared<wire::InitProducerRequest>(), reply, CallDeadline(*core_),
              IfAlive(done));
}

void ProducerCore::OnPair(const Status& status, const ProducerPair& pair, uint32_t failures) {
  asking_for_pair_ = false;
  if (status.ok()) {
    pair_ = pair;
    ++producer_ids_;
  }
  const std::vector<ProducerPartition*> waiting = std::exchange(without_pair_, {});
  for (ProducerPartition* partition : waiting) {
    const bool idle = partition->window.empty() && !partition->queue.Look().any;  // all expired
    if (!status.ok() && status.retryable() && !idle) {
      without_pair_.push_back(partition);
      continue;
    }
    partition->waiting = false;
    if (status.ok()) {
      Dispatch(*partition);
    } else if (!status.retryable()) {
      FailAll(*partition, status);
    }
  }
  if (status.ok() || without_pair_.empty()) return;
  Warn(StrCat("no producer id yet: ", status.message()));
  standstill_.OnFailure(status);
  asking_for_pair_ = true;  // soon; nobody else need ask meanwhile
  After(core_->BackoffFor(failures + 1), [failures](ProducerCore& self) {
    self.asking_for_pair_ = false;
    self.AskForPair(failures + 1);
  });
}

// --- Transactions

void ProducerCore::AdoptPair(const ProducerPair& pair) {
  pair_ = pair;
  ++producer_ids_;
  unheard_->Forget(pending_.BeginFlush());  // of the transaction that has ended
  for (const ProducerTopic* topic : topics_.Current()) {
    for (const auto& partition : topic->partitions()) partition->window.Retire();
  }
  std::lock_guard lock(transaction_mutex_);
  transaction_failed_ = false;
  transaction_failure_ = {};
}

void ProducerCore::GiveUp(const Status& why) {
  Post([why](ProducerCore& self) { self.FailEverything(why); });
}

void ProducerCore::NoteFailure(const Status& status) {
  if (!transactional()) return;
  std::lock_guard lock(transaction_mutex_);
  if (!transaction_failed_.exchange(true)) transaction_failure_ = status;
}

Status ProducerCore::transaction_failure() const {
  if (!transaction_failed_) return {};
  std::lock_guard lock(transaction_mutex_);
  return transaction_failure_;
}

}  // namespace varve::client
