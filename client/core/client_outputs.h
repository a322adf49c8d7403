// ClientOutputs: tells the consumers of a Client what has become of the records that it has sent.
#ifndef VARVE_CLIENT_CORE_CLIENT_OUTPUTS_H_
#define VARVE_CLIENT_CORE_CLIENT_OUTPUTS_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "client/core/unreceived_failures.h"

namespace varve::client {

// The library cannot tell which input a record was made from, so each failure concerns every
// consumer. It knows the program's plain producers, but not the failures within a SendScope. It
// also knows the asynchronous queue sends and appends.
// Thread-safe. It calls no other object while it holds its lock.
class ClientOutputs {
 public:
  using ProducerId = UnreceivedFailures::ProducerId;
  using Done = std::function<void()>;
  // One consumer's failures, which only this class may touch.
  using Watch = std::shared_ptr<UnreceivedFailures>;

  [[nodiscard]] Moment moment() const { return moment_.load(); }

  // --- For producers
  // `await_reports` must do for this producer what WhenReported does for all.
  void AddProducer(ProducerId producer, std::function<void(Done)> await_reports);
  void RemoveProducer(ProducerId producer);
  void UpdateWatches(const std::function<void(UnreceivedFailures&)>& update);
  // Returns the moment of a record's failure.
  Moment EndMoment() { return moment_++; }

  // --- For the asynchronous writes that have no producer
  // Commits wait until the returned object has been destroyed.
  std::shared_ptr<void> BeginWrite();
  // Call it before that, for each failure of the write.
  void NoteFailedWrite(const Status& error, bool has_callback, MonoTime now);

  // --- For consumers
  Watch NewWatch();
  // Runs `done` when the records sent so far have their results: within this call, or on any thread
  // and under a producer's lock.
  void WhenReported(Done done);
  std::optional<UnreceivedFailures::Failure> FirstFailure(
      const Watch& watch, ThreadNumber committer = ThreadNumber::kNone);
  void Pass(const Watch& watch, ThreadNumber committer);
  // Call it on the handler's thread, before its input can be committed. `handlers` stands for all
  // calls of the loop, of which the oldest one that still runs has begun at `oldest_began`.
  void OnCallSucceeded(const Watch& watch, ThreadNumber handlers, Moment began,
                       Moment oldest_began);
  void Forget(const Watch& watch);
  // Passes the failures that the calling thread has learned of. Then takes the watch's loss, unless
  // a failure that the program has not received stops its commits.
  Status TakeReceivedLoss(const Watch& watch);

 private:
  // The writes between two calls of WhenReported. They keep this object, and it keeps the next one,
  // because the next call waits for them too.
  struct Writes {
    ~Writes();
    Done done;
    std::shared_ptr<Writes> next;
  };

  std::atomic<Moment> moment_{0};  // It stays 0 until the client has had a producer.
  std::mutex mutex_;
  std::shared_ptr<Writes> writes_ = std::make_shared<Writes>();
  std::map<ProducerId, std::function<void(Done)>> producers_;
  std::vector<std::weak_ptr<UnreceivedFailures>> watches_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_CLIENT_OUTPUTS_H_
