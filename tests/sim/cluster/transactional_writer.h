// TransactionalWriter: a producer of transactions whose requests may arrive once more, much later.
#ifndef VARVE_TESTS_SIM_CLUSTER_TRANSACTIONAL_WRITER_H_
#define VARVE_TESTS_SIM_CLUSTER_TRANSACTIONAL_WRITER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// Sends records to several partitions and ends their transaction, as docs/internals/transactions.md
// asks of a producer: whatever may have been lost is asked again, unchanged. Now and then it dies
// and goes on as a newer instance.
//
// A classic writer keeps its epoch and sequences, and adds its partitions itself. It does not
// repeat those requests or its ends late, because the classic protocol has no defence against that.
// Every writer also misuses its id and epochs now and then; no promise may suffer from that.
class TransactionalWriter {
 public:
  TransactionalWriter(World& world, std::string id, bool classic)
      : world_(world), id_(std::move(id)), classic_(classic) {}

  // Whatever is to be done next. Another transaction begins only if `more`.
  void Act(bool more);
  // Nothing is open, as far as it knows.
  [[nodiscard]] bool done() const { return stage_ == Stage::kNew || stage_ == Stage::kReady; }
  // Requests that were sent to arrive late.
  [[nodiscard]] uint64_t late() const { return late_; }

 private:
  enum class Stage : uint8_t { kNew, kReady, kAdding, kSending, kCommitting, kAborting };
  struct Record {
    Place place;
    std::string value;
    int32_t sequence = 0;  // among those of this place
    bool under_way = false;
    bool acknowledged = false;
  };
  void Open();
  void Begin();
  void AddPartitions();
  void Misuse();
  void Send(const std::shared_ptr<Record>& record);
  void OnSent(const std::shared_ptr<Record>& record, const absl::Status& status);
  void End();
  void OnEnded(bool commit, const absl::StatusOr<server::EndTransactionReply>& reply);
  // This instance is gone, or has been fenced.
  void BeginAnew();
  // Sends it now, and now and then once more after a while, when nobody waits for an answer.
  void Twice(const std::function<void(bool late)>& send);

  World& world_;
  const std::string id_;
  const bool classic_;
  std::map<Place, int32_t> sequences_;  // the next ones under `pair_`
  Stage stage_ = Stage::kNew;
  uint64_t life_ = 0;  // answers to earlier ones are void
  bool asking_ = false;
  bool end_may_arrive_ = false;  // an unanswered classic one, which a new epoch has to fence
  ProducerPair pair_;
  TransactionBook::Number transaction_ = 0;
  std::vector<std::shared_ptr<Record>> records_;
  uint64_t late_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_TRANSACTIONAL_WRITER_H_
