// The options and the output of Consumer::Transform. run.h says how a handler fails.
#ifndef VARVE_TRANSFORM_H_
#define VARVE_TRANSFORM_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "varve/api.h"
#include "varve/record.h"
#include "varve/run.h"
#include "varve/status.h"

namespace varve {
namespace client {
class TransformBatch;
class TransformState;
}  // namespace client
inline namespace v0 {

struct PartitionOffset;

struct TransformOptions {
  // These three mean the same as in RunOptions. A record that waits for its retry holds back its
  // partition.
  int retries = 5;
  std::chrono::milliseconds backoff{500};
  std::string dead_letter_topic = {};
  // How long a stop waits for the brokers, once the running handler has returned. If they have not
  // confirmed the last transaction by then, Transform returns OUTCOME_UNKNOWN. If that transaction
  // was aborted, it returns the cause, and the group gets the records again.
  std::chrono::milliseconds stop_timeout{20'000};
  // Runs when an abort has discarded the results of handlers that had succeeded, before the next
  // handler. It gets their partitions, each with the offset of its first uncommitted record. State
  // in memory, such as a running total, must go back to what it was before those records. The
  // consumer's listener also sees the partitions as lost and assigned again. An exception ends the
  // loop. Without this function or a state topic, each rewind is logged as an error.
  std::function<void(const std::vector<PartitionOffset>&)> on_rewind = {};
  // Holds the values of TransformOutput::state. Its name is the group's, a dot and one word:
  //   varve topic create GROUP.state --set cleanup.policy=compact --set key.index=true
  // Several members can share it if each record is in its key's partition of one topic that has not
  // grown. A member that gets any other record of a key that it does not own ends with an error.
  std::string state_topic = {};
  // The member forgets the values that it has cached when they take more than this.
  std::size_t state_cache_bytes = std::size_t{64} << 20;
  // As in RunOptions.
  bool reports_outages = false;
};

// Collects the results of one call of a Transform handler. They are sent only if that call
// succeeds. Not thread-safe, and valid until the handler returns.
class VARVE_API TransformOutput {
 public:
  TransformOutput(client::TransformBatch& batch, client::TransformState& state)
      : batch_(batch), state_(state) {}
  TransformOutput(const TransformOutput&) = delete;
  TransformOutput& operator=(const TransformOutput&) = delete;

  // Copies the record, and never waits. If one call of the handler sends more than 256 MiB, its
  // input fails permanently, even if the handler ignores that result.
  Status Send(const SendArgument::Record& record);

  // The value of the record's key in TransformOptions::state_topic. A change commits with the
  // output, and rolls back with it. A record without a key fails permanently if it uses these.
  [[nodiscard]] std::optional<std::string> state() const;
  void SetState(std::string_view value);
  void DeleteState();

 private:
  client::TransformBatch& batch_;
  client::TransformState& state_;
};

}  // namespace v0

namespace client {

// A returned value would be dropped, and its input committed without an output.
template <class Handler>
Status CallTransformHandler(Handler& handler, const ReadRecord& record, TransformOutput& output) {
  using Returned = std::invoke_result_t<Handler&, const ReadRecord&, TransformOutput&>;
  static_assert(std::is_void_v<Returned> || std::is_same_v<std::remove_cvref_t<Returned>, Status>,
                "a handler of Transform must pass its results to TransformOutput::Send, and return "
                "varve::Status or void");
  return client::CallHandler(handler, record, output);
}

}  // namespace client
}  // namespace varve

#endif  // VARVE_TRANSFORM_H_
