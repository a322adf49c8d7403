// CoordinatorLink: requests to the broker that coordinates one group or one transactional id,
// wherever it is.
#ifndef VARVE_CLIENT_CORE_COORDINATOR_LINK_H_
#define VARVE_CLIENT_CORE_COORDINATOR_LINK_H_

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "client/core/client_core.h"

namespace varve::client {

// Belongs to the executor. Requests to coordinators may be repeated, whatever became of them: each
// is, with pauses, until it is answered for good. Hints about who coordinates are followed.
class CoordinatorLink : public std::enable_shared_from_this<CoordinatorLink> {
 public:
  using Done = std::function<void(const Status&)>;

  // `trouble` hears why nobody coordinates, and an OK status when somebody does again.
  CoordinatorLink(std::shared_ptr<ClientCore> core, Done trouble)
      : core_(std::move(core)), on_trouble_(std::move(trouble)) {}

  // One broker gets `patience` to answer. `reply` is filled when the status is OK; `done` does not
  // run any more once the link is closed.
  void Call(std::string method, std::shared_ptr<const google::protobuf::MessageLite> request,
            std::shared_ptr<google::protobuf::MessageLite> reply, Nanos patience, Done done);
  void Close() { closed_ = true; }

 private:
  struct Request;
  void Attempt(std::shared_ptr<Request> request);
  std::string NextBroker();
  void OnAnswer(std::shared_ptr<Request> request, const std::string& address, const Status& status);

  const std::shared_ptr<ClientCore> core_;
  std::string coordinator_;      // empty: not known
  std::set<std::string> tried_;  // in the search for the coordinator
  const Done on_trouble_;
  std::optional<MonoTime> in_trouble_since_;
  bool closed_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_COORDINATOR_LINK_H_
