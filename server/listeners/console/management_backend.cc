#include "server/listeners/console/management_backend.h"

#include <utility>
#include <vector>

#include "server/broker.h"

namespace varve::server {
namespace {

// Long enough for the election of a leader.
constexpr Nanos kManagementCallTimeout = 15 * kSecond;
// A broker that is silent for so long is shown as down.
constexpr Nanos kOtherBrokerTimeout = 3 * kSecond;

class RoutedBackend final : public management::Backend {
 public:
  RoutedBackend(ConsoleRouter& router, RequestContext caller, ClientRef client)
      : router_(router), caller_(std::move(caller)), client_(std::move(client)) {}

  std::vector<Answer> CallAll(const std::string& method,
                              std::span<const std::string> requests) override {
    return router_.CallHere(method, requests, caller_, kManagementCallTimeout);
  }
  std::vector<Answer> CallBrokers(const std::vector<uint32_t>& nodes,
                                  const google::protobuf::Message& request) override {
    return router_.CallEach(std::vector<NodeId>(nodes.begin(), nodes.end()),
                            definitions::MethodOf(request), request.SerializeAsString(), caller_,
                            kOtherBrokerTimeout);
  }
  std::vector<Answer> AskBrokers(const std::vector<uint32_t>& nodes,
                                 std::string_view report) override {
    return router_.CallEach(std::vector<NodeId>(nodes.begin(), nodes.end()), report, "", caller_,
                            kOtherBrokerTimeout);
  }
  absl::Status Hold(size_t bytes) override {
    Broker* broker = router_.broker();
    if (broker == nullptr) return MakeError(Reason::STARTING, "this broker is starting");
    Gate& gate = broker->gate();
    held_ += bytes;
    if (held_ > gate.memory_limit())
      return MakeError(Reason::REQUEST_TOO_LARGE, "the request needs about ", held_,
                       " bytes of memory, and this broker has ", gate.memory_limit(),
                       " for all requests");
    VARVE_ASSIGN_OR_RETURN(permits_.emplace_back(),
                           gate.Reserve(client_, MemoryUse::kRequests, bytes));
    return absl::OkStatus();
  }

 private:
  ConsoleRouter& router_;
  const RequestContext caller_;
  const ClientRef client_;
  std::vector<MemoryPermit> permits_;
  size_t held_ = 0;
};

}  // namespace

std::shared_ptr<management::Backend> NewManagementBackend(ConsoleRouter& router,
                                                          RequestContext caller, ClientRef client) {
  return std::make_shared<RoutedBackend>(router, std::move(caller), std::move(client));
}

}  // namespace varve::server
