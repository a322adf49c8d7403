// OpenStreams: the calls of a gRPC listener that are in flight, so that a stop can end them.
#ifndef VARVE_SERVER_LISTENERS_GRPC_OPEN_STREAMS_H_
#define VARVE_SERVER_LISTENERS_GRPC_OPEN_STREAMS_H_

#include <grpcpp/grpcpp.h>

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "server/api/gate.h"
#include "server/api/request_context.h"

namespace varve::server {

// When the broker stops, the client of a stream gets this long to finish what it has begun.
inline constexpr Nanos kStreamDrainTime = 5 * kSecond;

bool IsLongPoll(Rpc rpc);

// A stream that the listener can end.
class MovableStream {
 public:
  virtual ~MovableStream() = default;
  // The broker is stopping.
  virtual void Move() = 0;
  // The broker was stopping already when the stream began.
  virtual void Refuse() { Move(); }
  // Users or ACLs have changed. The stream ends if it has used a right that is gone. It is called
  // on the timers' executor.
  virtual void CheckRights() {}
};

// It knows streaming calls and unary ones. Thread-safe; a call must take itself out before gRPC is
// done with it. The methods of a stream run under the lock, so they must not insert or erase.
class OpenStreams {
 public:
  using Call = grpc::CallbackServerContext;

  void Insert(MovableStream* stream, const Call& call);
  void Erase(MovableStream* stream);
  // Returns false if the call must be refused. While the broker stops, only a connection with an
  // open stream may make calls, because its client may need them to finish its work.
  [[nodiscard]] bool InsertUnary(const Call& call, Rpc rpc,
                                 std::shared_ptr<Cancellation> cancellation);
  void EraseUnary(const Call& call);

  void CheckRights();
  // Refuses new calls, and leaves the open ones alone.
  void Close() { closed_.store(true); }
  // Closes, moves the streams, and cancels the long polls.
  void MoveAll();
  [[nodiscard]] bool closed() const { return closed_.load(); }
  // `visit` runs under the lock.
  void ForEach(absl::FunctionRef<void(const Call&, bool unary)> visit);

 private:
  struct Stream {
    const Call* call = nullptr;
    std::multiset<std::string>::iterator peer;
  };

  std::atomic<bool> closed_{false};
  std::mutex mutex_;  // guards all below
  std::map<MovableStream*, Stream> streams_;
  std::multiset<std::string> stream_peers_;
  std::map<const Call*, std::shared_ptr<Cancellation>> unary_;  // null unless it is a long poll
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_OPEN_STREAMS_H_
