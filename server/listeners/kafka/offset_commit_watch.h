// OffsetCommitWatch: wakes a librdkafka producer that waits for a broker which it has forgotten.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_OFFSET_COMMIT_WATCH_H_
#define VARVE_SERVER_LISTENERS_KAFKA_OFFSET_COMMIT_WATCH_H_

#include <memory>
#include <optional>
#include <string_view>

#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// After AddOffsetsToTxn, librdkafka sends TxnOffsetCommit to the group coordinator in its cache. If
// Metadata has omitted that broker since, the request waits, beyond its timeout, until any of the
// client's connections opens or closes. So the transaction coordinator closes its connection when a
// producer that may be in this state does not end its transaction. The transaction stays open.
//
// The connection owns the watch and uses it on its executor.
class OffsetCommitWatch {
 public:
  void NoteSoftware(std::string_view name);
  // The client has sent a request that only transactional producers send.
  void NoteTransactional() { transactional_ = true; }
  // Whether the client is known to be such a producer.
  [[nodiscard]] bool may_await_former_coordinator() const { return librdkafka_ && transactional_; }
  // Call it before the response to a successful AddOffsetsToTxn.
  void NoteGroupAdded(const CallPtr& call);
  // The producer has sent a later request of its transaction.
  void NoteProgress() { waiting_.reset(); }

 private:
  bool librdkafka_ = false;
  bool transactional_ = false;
  std::optional<MonoTime> last_added_;
  std::shared_ptr<bool> waiting_;  // The timer acts only while this object exists.
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_OFFSET_COMMIT_WATCH_H_
