// AdminMethods: the administrative operations, which take and return their public messages.
#ifndef VARVE_SERVER_API_ADMIN_METHODS_H_
#define VARVE_SERVER_API_ADMIN_METHODS_H_

#include <google/protobuf/message.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "server/api/broker_service.h"

namespace varve::server {

enum class Rpc : uint8_t;

// The gRPC listener serves every method that was added before it started. Thread-safe from then on.
class AdminMethods {
 public:
  using Message = google::protobuf::Message;
  struct Method {
    Rpc rpc;
    const Message* request_type;  // the default instance
    // The request and the answer are valid only during the call that receives them.
    std::function<void(RequestContext, const Message&, Reply<Message*>)> call;
  };

  // `handler(context, request, reply)` keeps the rules of BrokerService, so it admits the request.
  template <class Request, class Answer, class Handler>
  void Add(Rpc rpc, Handler handler) {
    const auto call = [handler](RequestContext context, const Message& request,
                                Reply<Message*> reply) {
      handler(std::move(context), static_cast<const Request&>(request),
              Reply<Answer>([reply = std::move(reply)](absl::StatusOr<Answer> answer) mutable {
                answer.ok() ? reply(&*answer) : reply(answer.status());
              }));
    };
    methods_.push_back({rpc, &Request::default_instance(), call});
  }
  [[nodiscard]] const std::vector<Method>& all() const { return methods_; }

 private:
  std::vector<Method> methods_;
};

template <class Request, class Answer>
void BrokerService::CallAdmin(RequestContext context, Request request, Reply<Answer> reply) {
  const std::vector<AdminMethods::Method>& all = admin().all();
  const auto method =
      std::ranges::find(all, &Request::default_instance(), &AdminMethods::Method::request_type);
  VARVE_CHECK(method != all.end(), "no method takes ", request.GetTypeName());
  method->call(
      std::move(context), request,
      [reply = std::move(reply)](const absl::StatusOr<AdminMethods::Message*>& answer) mutable {
        answer.ok() ? reply(static_cast<Answer&&>(**answer)) : reply(answer.status());
      });
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_ADMIN_METHODS_H_
