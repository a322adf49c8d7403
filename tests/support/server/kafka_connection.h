// KafkaConnection: a Kafka client's connection to a simulated broker, without a socket.
#ifndef VARVE_TESTS_SUPPORT_SERVER_KAFKA_CONNECTION_H_
#define VARVE_TESTS_SUPPORT_SERVER_KAFKA_CONNECTION_H_

#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/listeners/kafka/session.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server::kafka {

inline std::string JoinPieces(const std::vector<SharedBytes>& pieces) {
  std::string bytes;
  for (const SharedBytes& piece : pieces) bytes += piece.view();
  return bytes;
}

// Returns the request's frame, with its length prefix.
template <class Request>
std::string EncodeRequest(int16_t version, int32_t correlation_id, const std::string& client_id,
                          Request request) {
  Encoder encoder(Request::kApi, version);
  encoder.Integer(Request::kApi.key, 2);
  encoder.Integer(version, 2);
  encoder.Integer(correlation_id, 4);
  encoder.Integer(static_cast<int64_t>(client_id.size()), 2);
  for (const char c : client_id) encoder.Integer(c, 1);
  encoder.EndStruct();
  Visit(encoder, request);
  return JoinPieces(std::move(encoder).Finish());
}

// Decodes a response frame that has neither its length prefix nor its correlation id.
template <class Response>
Response DecodeResponse(int16_t version, std::string bytes) {
  Decoder decoder(Response::kApi, version, SharedBytes::Take(std::move(bytes)));
  if (Response::kApi.key != kApiVersionsKey) decoder.EndStruct();
  Response response;
  Visit(decoder, response);
  EXPECT_TRUE(decoder.status().ok()) << decoder.status();
  EXPECT_EQ(decoder.remaining(), 0u);
  return response;
}

// A simulated executor that drops its tasks after Stop. Calls may outlive their connection, but a
// simulated executor must be destroyed before its scheduler.
class StoppableExecutor final : public Executor {
 public:
  explicit StoppableExecutor(std::unique_ptr<Executor> inner) : inner_(std::move(inner)) {}
  void Stop() { const std::unique_ptr<Executor> dropped = std::move(inner_); }
  void Post(Task task) override {
    if (inner_) inner_->Post(std::move(task));
  }
  TimerId RunAt(MonoTime when, Task task) override {
    return inner_ ? inner_->RunAt(when, std::move(task)) : TimerId{};
  }
  bool Cancel(TimerId timer) override { return inner_ && inner_->Cancel(timer); }
  [[nodiscard]] bool InExecutor() const override { return inner_ && inner_->InExecutor(); }

 private:
  std::unique_ptr<Executor> inner_;
};

// Requests and responses pass through the real codec and session. Single-threaded; failures are
// GoogleTest failures. It must be destroyed before its broker stops or crashes.
//
//   KafkaConnection kafka(sim.scheduler, sim.broker().services());
//   const wire::MetadataResponse response = kafka.Ask(12, wire::MetadataRequest{});
class KafkaConnection final : private SessionOutput {
 public:
  template <class Response>
  struct Ticket {
    int32_t correlation_id = 0;
    int16_t version = 0;
  };

  KafkaConnection(SimScheduler& scheduler, Services services, HandlerOptions options = {},
                  const ApiTable& apis = AllApis())
      : KafkaConnection(scheduler, std::make_shared<SessionShared>(apis, services,
                                                                   scheduler.clock(), options)) {}
  // Connections with the same `shared` belong to one listener.
  KafkaConnection(SimScheduler& scheduler, const std::shared_ptr<SessionShared>& shared)
      : scheduler_(scheduler),
        executor_(std::make_shared<StoppableExecutor>(scheduler.NewExecutor("kafka"))),
        session_(std::make_shared<Session>(shared, executor_,
                                           SessionPeer{{{"127.0.0.1"}}, "localhost:9092"},
                                           static_cast<SessionOutput&>(*this))) {}
  ~KafkaConnection() override {
    session_->Close(absl::OkStatus());
    executor_->Stop();
  }

  // Sends a request and runs the scheduler until the response arrives.
  template <class Request>
  typename Request::Response Ask(int16_t version, Request request) {
    return Await(Send(version, std::move(request)));
  }
  // Sends a request without waiting.
  template <class Request>
  Ticket<typename Request::Response> Send(int16_t version, Request request) {
    SendFrame(EncodeRequest(version, ++last_id_, client_id, std::move(request)).substr(4));
    return {last_id_, version};
  }
  // Sends any bytes as one frame.
  void SendFrame(std::string frame) {
    unsent_.push_back(SharedBytes::Take(std::move(frame)));
    executor_->Post([this] { OnProgress(); });
  }
  template <class Response>
  [[nodiscard]] bool Answered(Ticket<Response> ticket) const {
    return responses_.contains(ticket.correlation_id);
  }
  template <class Response>
  Response Await(Ticket<Response> ticket, Nanos limit = 600 * kSecond) {
    scheduler_.RunUntil([&] { return Answered(ticket) || closed_; }, limit);
    if (Answered(ticket))
      return DecodeResponse<Response>(ticket.version, responses_.at(ticket.correlation_id));
    ADD_FAILURE() << "no " << Response::kApi.name
                  << " response; connection: " << (closed_ ? closed_->ToString() : "open");
    return {};
  }
  // Runs the scheduler until the broker closes the connection, and returns why; OK if it does not.
  absl::Status AwaitClosed(Nanos limit = 60 * kSecond) {
    scheduler_.RunUntil([&] { return closed_.has_value(); }, limit);
    return closed_.value_or(absl::OkStatus());
  }
  [[nodiscard]] bool closed() const { return closed_.has_value(); }

  std::string client_id = "test";

 private:
  void Send(std::vector<SharedBytes> frame, MemoryPermit /*memory*/) override {
    const std::string bytes = JoinPieces(frame);
    EXPECT_EQ(static_cast<size_t>(LoadBig<int32_t>(bytes.data())), bytes.size() - 4);
    const auto id = LoadBig<int32_t>(bytes.data() + 4);
    EXPECT_TRUE(responses_.empty() || responses_.rbegin()->first < id) << "out of order";
    responses_[id] = bytes.substr(8);
  }
  void OnProgress() override {
    while (session_->ready() && !unsent_.empty()) {
      SharedBytes frame = std::move(unsent_.front());
      unsent_.pop_front();
      session_->Receive(std::move(frame));
    }
  }
  void OnClosed(const absl::Status& why) override { closed_ = why; }

  SimScheduler& scheduler_;
  const std::shared_ptr<StoppableExecutor> executor_;
  const std::shared_ptr<Session> session_;
  std::deque<SharedBytes> unsent_;
  std::map<int32_t, std::string> responses_;
  std::optional<absl::Status> closed_;
  int32_t last_id_ = 0;
};

}  // namespace varve::server::kafka

#endif  // VARVE_TESTS_SUPPORT_SERVER_KAFKA_CONNECTION_H_
