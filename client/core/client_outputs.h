// ClientOutputs: tells the consumers of a Client what has become of the records that it has sent.
#ifndef VARVE_CLIENT_CORE_CLIENT_OUTPUTS_H_
#define VARVE_CLIENT_CORE_CLIENT_OUTPUTS_H_

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "client/core/unread_failures.h"

namespace varve::client {

// The library cannot tell which input a record was made from, so each failure concerns every
// consumer. It knows the producers that hold commits, but not the failures within a SendScope. It
// also knows the asynchronous queue sends and appends.
// Thread-safe. It calls only the watches while it holds its lock.
class ClientOutputs {
 public:
  using ProducerId = const void*;
  using Done = std::function<void()>;
  using Watch = std::shared_ptr<UnreadFailures>;

  // --- For producers
  // `await_reports` must do for this producer what WhenReported does for all.
  void AddProducer(ProducerId producer, std::function<void(Done)> await_reports);
  void RemoveProducer(ProducerId producer);
  void UpdateWatches(const std::function<void(UnreadFailures&)>& update);
  void NoteFailure(const Status& error);

  // For a write that no producer of this client counts. Commits wait until the returned object has
  // been destroyed, so note the write's failure before that.
  std::shared_ptr<void> BeginWrite();

  // --- For consumers
  // The result gets every failure from this call on.
  Watch NewWatch();
  // Runs `done` when the records sent so far have their results: within this call, or on any thread
  // and under a producer's lock.
  void WhenReported(Done done);

 private:
  // The writes between two calls of WhenReported. They keep this object, and it keeps the next one,
  // because the next call waits for them too.
  struct Writes {
    ~Writes();
    Done done;
    std::shared_ptr<Writes> next;
  };

  std::mutex mutex_;
  std::shared_ptr<Writes> writes_ = std::make_shared<Writes>();
  std::map<ProducerId, std::function<void(Done)>> producers_;
  std::vector<std::weak_ptr<UnreadFailures>> watches_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_CLIENT_OUTPUTS_H_
