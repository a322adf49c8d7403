// TransformCalls: calls Transform's handler, and decides what becomes of a record that fails.
#ifndef VARVE_CLIENT_RUN_TRANSFORM_CALLS_H_
#define VARVE_CLIENT_RUN_TRANSFORM_CALLS_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "client/consumer/consumer_core.h"
#include "client/run/outage_rule.h"
#include "client/run/transform_batch.h"
#include "client/run/transform_state.h"
#include "common/env/random.h"

namespace varve::client {

// Only the loop's thread calls it. What it knows of a failed record outlives an abort, so that the
// replay does not begin the record's attempts anew.
class TransformCalls {
 public:
  using Handler = std::function<Status(const ReadRecord&, TransformOutput&)>;
  using RecordId = TransformBatch::RecordId;

  // `name` names the loop in messages. The references must outlive the object.
  TransformCalls(ConsumerCore& consumer, const Handler& handler, const TransformOptions& options,
                 const std::string& name, std::function<bool()> stopping);

  // Adds the record with its outputs or its dead letter to the batch. Returns false if the record
  // stays unfinished, and an error if the loop cannot get past it.
  // `state` must have selected the record.
  Result<bool> Handle(const ReadRecord& record, TransformBatch& batch, TransformState& state);

  // The partitions with a record whose retry is not due yet.
  [[nodiscard]] std::set<TopicPartition> WaitingPartitions() const;
  [[nodiscard]] MonoTime NextRetry() const;
  void ForgetOtherPartitions(const ConsumerCore::LoopView& view);

  // Makes the input of a refused output fail in the replay. Returns an error if the refusal is not
  // that record's fault, as when a topic is missing.
  Status NoteRefusal(const RecordId& input, const Status& refusal);
  void OnCommitted();
  // Returns the number of dead letters that the batch had.
  size_t OnAborted();

 private:
  struct Failure {
    OutageRule::History history;
    MonoTime failed;
    MonoTime due;
    bool counted = true;  // the last attempt
    Status final_error;
    Status letter_refusal;
  };
  struct Letter {
    RecordId input;
    std::string description;
  };
  using Failures = std::map<RecordId, Failure>;

  void OnSuccess(OutageRule::Call call, Failures::iterator known);
  // Returns null unless the record has failed for good.
  const Failure* OnFailure(const ReadRecord& record, const Status& error);
  // Whether a stop, a pause or a rebalance may have caused the failure of this record.
  [[nodiscard]] bool IsInterrupted(const ReadRecord& record) const;
  Status AddDeadLetter(const ReadRecord& record, const Failure& failure, TransformBatch& batch);

  ConsumerCore& consumer_;
  ClientCore& client_;
  const Handler& handler_;
  const TransformOptions& options_;
  const std::string& name_;
  const std::function<bool()> stopping_;
  const std::unique_ptr<Random> random_ = SystemRandom();
  OutageRule rule_;
  Failures failures_;
  std::vector<Letter> letters_;  // of the batch
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_TRANSFORM_CALLS_H_
