#include "server/listeners/console/management_backend.h"

#include <utility>
#include <vector>

#include "server/api/permission_messages.h"
#include "server/api/security.h"
#include "server/broker/broker.h"

namespace varve::server {
namespace {

// Long enough for the election of a leader.
constexpr Nanos kManagementCallTimeout = 15 * kSecond;
// A broker that is silent for so long is shown as down.
constexpr Nanos kOtherBrokerTimeout = 3 * kSecond;

// These routes add up queues, exchanges and consumers, and name none of them.
bool AsksForTotals(const HttpRequest& request) {
  constexpr std::string_view kOneHost = "/api/vhosts/";
  if (request.method != "GET" && request.method != "HEAD") return false;
  std::string_view path = std::string_view(request.target).substr(0, request.target.find('?'));
  if (path.ends_with('/')) path.remove_suffix(1);
  return path == "/api/overview" || path == "/api/channels" || path == "/api/vhosts" ||
         (path.starts_with(kOneHost) && path.find('/', kOneHost.size()) == std::string_view::npos);
}

// As in RabbitMQ, the totals of a monitoring user include the queues that it may not list.
bool SeesAllTotals(ConsoleRouter& router, const RequestContext& caller) {
  Broker* broker = router.broker();
  const Security* security = broker == nullptr ? nullptr : broker->gate().security();
  return security != nullptr && security->HasTag(caller.identity, kMonitoringTag) &&
         broker->gate().Allows(caller, Operation::kDescribe, kClusterResource);
}

class RoutedBackend final : public management::Backend {
 public:
  RoutedBackend(ConsoleRouter& router, RequestContext caller, ClientRef client, bool counts_all)
      : router_(router),
        caller_(std::move(caller)),
        client_(std::move(client)),
        counts_all_(counts_all) {}

  std::vector<Answer> CallAll(const std::string& method,
                              std::span<const std::string> requests) override {
    RequestContext caller = caller_;
    if (counts_all_ && (method.ends_with("/ListQueues") || method.ends_with("/ListExchanges") ||
                        method.ends_with("/ListConsumers")))
      caller.identity = {"", LoginMethod::kInternal, 0};
    return router_.CallHere(method, requests, caller, kManagementCallTimeout);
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
  const bool counts_all_;
  std::vector<MemoryPermit> permits_;
  size_t held_ = 0;
};

}  // namespace

std::shared_ptr<management::Backend> NewManagementBackend(ConsoleRouter& router,
                                                          RequestContext caller, ClientRef client,
                                                          const HttpRequest& request) {
  const bool counts_all = AsksForTotals(request) && SeesAllTotals(router, caller);
  return std::make_shared<RoutedBackend>(router, std::move(caller), std::move(client), counts_all);
}

}  // namespace varve::server
