// AppendLink: a produce stream that carries the conditional appends of one writer, one at a time.
#ifndef VARVE_CLIENT_PRODUCER_APPEND_LINK_H_
#define VARVE_CLIENT_PRODUCER_APPEND_LINK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/core/client_core.h"
#include "client_wire/log.pb.h"
#include "varve/reader.h"

namespace varve::client {

// What must not have been written at or after the position of a conditional append.
enum class AppendScope : uint8_t { kPartition, kKeys };

// Confined to the executor. Destroying it cancels the stream.
class AppendLink : public std::enable_shared_from_this<AppendLink> {
 public:
  // Gets the position of the batch's first record. An error's outcome is that of this one attempt.
  using Done = std::function<void(const Result<LogPosition>&)>;

  // The link requires the broker's feature for `scope`.
  AppendLink(std::string address, AppendScope scope)
      : address_(std::move(address)), scope_(scope) {}
  ~AppendLink();

  void Start(ClientCore& core, const std::string& topic);
  // Requires usable(), Supports(scope), and that the previous batch is answered. `done` must be
  // quick if it succeeds.
  void Send(uint32_t partition, const std::string& batch, const LogPosition& expected,
            AppendScope scope, Done done);

  [[nodiscard]] const std::string& address() const { return address_; }
  [[nodiscard]] bool usable() const { return usable_; }
  [[nodiscard]] bool Supports(AppendScope scope) const {
    return scope == AppendScope::kPartition || scope_ == AppendScope::kKeys;
  }
  // Whether the broker may have a batch that it has not answered.
  [[nodiscard]] bool in_flight() const { return done_ && !unsent_; }

  // For LinkListener. The owner calls OnClosed too, to give the link up.
  static bool IsQuick(const wire::ProduceStreamReply& reply) {
    return reply.has_ack() && !reply.ack().has_error();
  }
  void OnMessage(const wire::ProduceStreamReply& reply);
  void OnClosed(const Status& status);

 private:
  void WriteIfAllowed();
  void Report(const Result<LogPosition>& result);

  const std::string address_;
  const AppendScope scope_;
  std::shared_ptr<RpcStream> stream_;
  std::optional<std::string> topic_id_;  // once the topic is open
  int64_t credit_bytes_ = 0;
  int64_t credit_batches_ = 0;
  bool usable_ = true;
  std::optional<wire::ProduceStreamRequest> unsent_;
  int64_t unsent_bytes_ = 0;
  Done done_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_APPEND_LINK_H_
