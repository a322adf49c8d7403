// QueueMethods: the methods of a channel that manage exchanges, queues, bindings and consumers.
#ifndef VARVE_SERVER_LISTENERS_AMQP_QUEUE_METHODS_H_
#define VARVE_SERVER_LISTENERS_AMQP_QUEUE_METHODS_H_

#include <string>
#include <string_view>

#include "common/amqp/methods.h"
#include "server/api/queue_requests.h"
#include "server/listeners/amqp/protocol.h"

namespace varve::server::amqp {

class Channel;

// Each handler translates its method into a call of the service, which checks names, arguments and
// rights. The channel owns this object and calls it on its executor.
class QueueMethods {
 public:
  explicit QueueMethods(Channel& channel) : channel_(channel) {}

#define VARVE_DECLARE_HANDLER(Name) MaybeFailure On(const Name& method);
  VARVE_AMQP_QUEUE_METHODS(VARVE_DECLARE_HANDLER)
#undef VARVE_DECLARE_HANDLER

  // An empty name stands for the queue that the channel declared last.
  [[nodiscard]] MaybeFailure ResolveQueue(std::string_view name, std::string& queue) const;

 private:
  template <class Ok>
  MaybeFailure ChangeBinding(const auto& method, bool to_exchange, auto change);

  Channel& channel_;
  std::string last_queue_;
};

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_QUEUE_METHODS_H_
