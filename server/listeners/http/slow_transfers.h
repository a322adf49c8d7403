// SlowTransfers: finishes the HTTP bodies and responses that would block a worker.
#ifndef VARVE_SERVER_LISTENERS_HTTP_SLOW_TRANSFERS_H_
#define VARVE_SERVER_LISTENERS_HTTP_SLOW_TRANSFERS_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "server/api/gate.h"
#include "server/listeners/http/request_parser.h"
#include "server/net/listening_socket.h"

namespace varve::server {

// One connection with the bytes that it still has to move.
struct HttpTransfer {
  // Moves what the socket allows without waiting. Returns false if the connection has ended.
  bool Advance();
  // Adds to the output, and forgets what has been sent.
  void Write(std::string bytes);
  // Ends the output, and drops all input until the client closes. Closing over unread bytes would
  // reset the connection, and the client might lose the response (RFC 9112, section 9.6).
  void BeginClosing();
  [[nodiscard]] bool complete() const { return sent == output.size() && !wants_input(); }
  [[nodiscard]] bool wants_input() const;

  UniqueFd socket;
  std::string input;
  size_t wanted = 0;                  // The size that `input` must reach.
  std::optional<ChunkedBody> chunks;  // If it is set, it decodes the input, and decides its end.
  bool awaits_head = false;  // The end of a request's head completes the input before `wanted`.
  std::string pipelined;     // What has arrived behind the body.
  std::string output;
  size_t sent = 0;
  bool closing = false;
  MemoryPermit memory;
  std::shared_ptr<void>
      kept;  // Its place among the connections that are kept alive, if it has one.
};

// One thread waits for all slow clients. When they are too many or hold too much, it drops the one
// that has waited longest. Thread-safe.
class SlowTransfers {
 public:
  using Done = std::function<void()>;
  // A transfer counts in `used` until it is destroyed.
  SlowTransfers(size_t max_count, size_t max_bytes, MemoryPermit::Counter used);
  ~SlowTransfers() { Stop(); }

  // Runs `done` when the transfer is complete, within the call or on the thread. After a failure or
  // the timeout it only drops its references.
  void Finish(std::shared_ptr<HttpTransfer> transfer, std::chrono::milliseconds timeout, Done done);
  // Runs `on_hangup` on the thread if the client closes its side while that function still exists.
  // It reads nothing, so others may use the transfer meanwhile.
  void Watch(std::shared_ptr<HttpTransfer> transfer, std::weak_ptr<Done> on_hangup);
  // Drops the transfers that wait, and later ones that would.
  void Stop();

 private:
  struct Entry {
    std::shared_ptr<HttpTransfer> transfer;
    std::chrono::steady_clock::time_point deadline;
    Done done;  // null for Watch
    std::weak_ptr<Done> on_hangup = {};
  };
  void Add(Entry entry);
  // Returns false if the entry has ended.
  bool Step(Entry& entry, bool has_event);
  bool Advance(HttpTransfer& transfer);
  void Run();
  void Poll(std::list<Entry>& entries);

  const size_t max_count_;
  const size_t max_bytes_;
  const MemoryPermit::Counter used_;
  const UniqueFd wake_;
  std::mutex mutex_;  // Guards the next two.
  std::list<Entry> added_;
  bool stopped_ = false;
  std::thread thread_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_SLOW_TRANSFERS_H_
