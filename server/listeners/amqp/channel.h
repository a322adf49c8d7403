// Channel: translates the methods of one AMQP channel into calls of a QueueChannel.
#ifndef VARVE_SERVER_LISTENERS_AMQP_CHANNEL_H_
#define VARVE_SERVER_LISTENERS_AMQP_CHANNEL_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/amqp/frame_reader.h"
#include "common/amqp/frame_writer.h"
#include "common/env/executor.h"
#include "server/api/amqp_metrics.h"
#include "server/api/gate.h"
#include "server/api/queue_service.h"
#include "server/listeners/amqp/codec.h"
#include "server/listeners/amqp/flow_control.h"
#include "server/listeners/amqp/handshake.h"
#include "server/listeners/amqp/message_assembler.h"
#include "server/listeners/amqp/publish_reporter.h"
#include "server/listeners/amqp/queue_methods.h"

namespace varve::server::amqp {

// What the channels of a connection share. The session owns it, and it outlives the channels.
struct ChannelHost {
  const std::shared_ptr<Executor> executor;
  AmqpMetrics& metrics;
  FrameWriter& writer;
  FlowControl& flow;
  const Negotiated& client;
  const size_t max_body_bytes;
  std::string user = {};  // The name that the client logged in with.
  bool anonymous = true;
  // Runs after a channel has handled a reply or an event of the service.
  std::function<void()> after_event = {};
  // Runs when the broker closes a channel because of an error.
  std::function<void(uint16_t channel, const Failure&)> on_channel_error = {};
  // The channels on which the session must call Resume.
  std::set<uint16_t> touched = {};
  // Set by a channel to make the session close the connection.
  MaybeFailure failure = {};
  // Counts deliveries on their way to the executor. It may be copied to, and called on, any thread.
  std::function<MemoryPermit(size_t bytes)> charge_output = {};
};

// A method that needs the service's reply holds back the channel's later frames, so replies keep
// their order while other channels go on. Consecutive publishes, or settlements, reach the service
// in one call. It must be owned by a shared_ptr, and is used on the host's executor only.
class Channel : public std::enable_shared_from_this<Channel> {
 public:
  Channel(ChannelHost& host, uint16_t number);
  ~Channel();

  void Open(QueueConnection& connection, MemoryPermit memory);
  void Receive(const Frame& frame);
  // Handles the frames that were held back, as far as possible, then calls Submit.
  void Resume();
  // Passes the collected publishes or settlements to the service.
  void Submit();
  void SetPaused(bool paused);

  // Whether all frames received so far have reached the service.
  [[nodiscard]] bool idle() const { return backlog_.empty(); }
  [[nodiscard]] bool closed() const { return state_ == State::kClosed; }

  // The rest is for the handlers of methods.
  [[nodiscard]] const Negotiated& client() const { return host_.client; }
  void Send(auto method) { host_.writer.WriteMethod(number_, method); }
  // Submits what was collected, so that the next call of the service comes after it.
  QueueChannel& Service();
  // These hold back later frames until the service replies. A successful reply runs `then`, or
  // sends `ok`, on the channel's executor. An error closes the channel.
  template <class T>
  QueueReply<T> Await(std::function<void(T&)> then) {
    return [complete = Hold(), then = std::move(then)](absl::StatusOr<T> result) mutable {
      const absl::Status status = result.status();
      complete(status, [then, reply = std::move(result)]() mutable { then(*reply); });
    };
  }
  QueueDone AwaitDone(std::function<void()> then);
  QueueDone AwaitAndSend(auto ok, bool no_wait = false) {
    return AwaitDone([this, ok, no_wait] {
      if (!no_wait) Send(ok);
    });
  }
  // Answers a method that needs no reply of the service.
  void Answer(auto ok) {
    InOrder([this, ok] { Send(ok); });
  }

 private:
  class Events;
  enum class State : uint8_t {
    kOpen,
    kClosing,  // The client has sent channel.close, and the service is completing earlier work.
    kFailed,   // The broker has sent channel.close.
    kClosed,
  };
  struct HeldFrame {
    FrameType type;
    std::string payload;
  };

  [[nodiscard]] bool MayHandle(const Frame& frame) const;
  void Handle(const Frame& frame);
  MaybeFailure HandleMethod(std::string_view payload);
  MaybeFailure HandleContent(const Frame& frame);
  void HandleAfterFailure(const Frame& frame);
  // Runs `then` once the service has checked the earlier publishes and settlements, perhaps at
  // once. If one of them fails, its error closes the channel instead.
  void InOrder(std::function<void()> then);
  void Fail(Failure failure);
  void PopBacklog();

#define VARVE_DECLARE_HANDLER(Name) MaybeFailure On(const Name& method);
  VARVE_AMQP_CHANNEL_METHODS(VARVE_DECLARE_HANDLER)
#undef VARVE_DECLARE_HANDLER
  MaybeFailure AddSettlement(Settlement::Kind kind, uint64_t tag, bool multiple);
  MaybeFailure Recover(bool requeue, bool no_wait);
  void SubmitPublishes();
  void SubmitSettlements();

  // Holds back later frames. The result may be called from any thread, once.
  using Completion = absl::AnyInvocable<void(absl::Status status, Task then)>;
  Completion Hold();
  bool AcceptReply(const absl::Status& status);
  void OnDeliveries(std::vector<ChannelDelivery>& deliveries);
  void OnGot(GetReply& reply);

  ChannelHost& host_;
  const uint16_t number_;
  std::shared_ptr<Events> events_;
  std::unique_ptr<QueueChannel> service_;  // Null after a failure.
  MemoryPermit memory_;
  size_t publish_bytes_ = 0;  // The memory of `publishes_`.
  State state_ = State::kOpen;
  MethodId method_ = 0;  // The method that was started last.
  bool awaiting_ = false;
  bool unchecked_ = false;  // A publish or settlement has come since the last awaited call.
  bool getting_ = false;
  bool transactional_ = false;
  std::deque<HeldFrame> backlog_;
  QueueMethods queue_methods_;
  MessageAssembler assembler_;
  PublishReporter reporter_;
  // At most one of these two has entries.
  std::vector<PublishRequest> publishes_;
  std::vector<Settlement> settlements_;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_CHANNEL_H_
