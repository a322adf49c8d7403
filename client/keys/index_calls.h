// IndexCalls: the blocking calls of one indexed topic.
#ifndef VARVE_CLIENT_KEYS_INDEX_CALLS_H_
#define VARVE_CLIENT_KEYS_INDEX_CALLS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/core/client_core.h"
#include "client/keys/once_lanes.h"

namespace varve::client {

inline constexpr size_t kMostKeysInCall = 10'000;
inline constexpr size_t kMostIndexedKeyBytes = 32 << 10;
// A list is divided so that a request has about this size.
inline constexpr size_t kIndexRequestBytes = 1 << 20;
// A leader that takes longer may be frozen, so the call goes on at the other brokers.
inline constexpr Nanos kLeaderAttemptTimeout = 3 * kSecond;

// Any broker takes these calls, and each may be repeated. The first attempt goes to the leader that
// probably has the answer, which saves a hop. Thread-safe.
class IndexCalls {
 public:
  // The partition whose leader should get the call: the named one, or else that of the key.
  struct Route {
    std::string key;
    std::optional<uint32_t> partition = {};
  };

  IndexCalls(std::shared_ptr<ClientCore> core, std::string topic)
      : core_(std::move(core)), topic_(std::move(topic)) {}

  [[nodiscard]] const std::string& topic() const { return topic_; }
  [[nodiscard]] ClientCore& core() const { return *core_; }
  [[nodiscard]] OnceLanes& once_lanes() const { return *once_lanes_; }

  // Repeats a method of LogService until it succeeds, is refused for good, or `deadline` has come.
  // `repeated` is set once an attempt has failed.
  template <class Reply, class Request>
  Result<Reply> Call(const char* method, Request request, const Route& route, MonoTime deadline,
                     bool* repeated = nullptr) {
    if constexpr (requires { request.topic(); }) request.set_topic(topic_);
    const auto sent = std::make_shared<const Request>(std::move(request));
    std::shared_ptr<Reply> reply;
    const auto new_reply = [&] { return reply = std::make_shared<Reply>(); };
    const Status status = Repeat(method, sent, new_reply, route, deadline, repeated);
    if (!status.ok()) return status;
    return std::move(*reply);
  }
  // For a caller whose reply shows that a leader has changed.
  void RefreshLeaders() { leaders_valid_until_.store({}); }

 private:
  using Message = google::protobuf::MessageLite;

  Status Repeat(const char* method, const std::shared_ptr<const Message>& request,
                const std::function<std::shared_ptr<Message>()>& new_reply, const Route& route,
                MonoTime deadline, bool* repeated);

  const std::shared_ptr<ClientCore> core_;
  const std::string topic_;
  const std::shared_ptr<OnceLanes> once_lanes_ = std::make_shared<OnceLanes>(10 * kMillisecond);
  std::atomic<MonoTime> leaders_valid_until_{};
};

// Waits before the next attempt. Returns false if none can begin before the deadline.
bool PauseBeforeAttempt(MonoTime deadline);

}  // namespace varve::client

#endif  // VARVE_CLIENT_KEYS_INDEX_CALLS_H_
