// Visibility: which names a reply may show to its caller.
#ifndef VARVE_SERVER_SERVICE_VISIBILITY_H_
#define VARVE_SERVER_SERVICE_VISIBILITY_H_

#include <string_view>
#include <utility>
#include <vector>

#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/security.h"

namespace varve::server {

// A caller sees what it may describe. Copyable, so that it can follow a request to a shard; the
// gate must outlive it. Thread-safe.
class Visibility {
 public:
  Visibility(const Gate& gate, const RequestContext& context) : gate_(&gate) {
    caller_.identity = context.identity;
    caller_.origin = context.origin;
  }

  [[nodiscard]] bool Topic(std::string_view name) const {
    return Shows({Resource::Kind::kTopic, name});
  }
  [[nodiscard]] bool Shows(const Resource& resource) const {
    return gate_->Allows(caller_, Operation::kDescribe, resource);
  }
  // Removes the items whose member `topic` is hidden.
  template <class Item>
  void KeepTopics(std::vector<Item>* items) const {
    std::erase_if(*items, [this](const Item& item) { return !Topic(item.topic); });
  }

 private:
  const Gate* gate_;
  RequestContext caller_;
};

// Makes `reply` pass a successful answer through `filter(visibility, &answer)` first.
template <class T, class Filter>
Reply<T> Filtered(const Gate& gate, const RequestContext& context, Reply<T> reply, Filter filter) {
  if (IsExemptFromAcls(gate.security(), context.identity)) return reply;
  return [visible = Visibility(gate, context), filter = std::move(filter),
          reply = std::move(reply)](absl::StatusOr<T> answer) mutable {
    if (answer.ok()) filter(visible, &*answer);
    reply(std::move(answer));
  };
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_VISIBILITY_H_
