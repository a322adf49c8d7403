// AdminHandlers: adds the handlers of administrative operations to a broker's AdminMethods.
#ifndef VARVE_SERVER_SERVICE_ADMIN_HANDLERS_H_
#define VARVE_SERVER_SERVICE_ADMIN_HANDLERS_H_

#include <utility>

#include "server/api/controller_call.h"
#include "server/api/request_scope.h"
#include "server/service/local_service.h"

namespace varve::server {

// Admits a request and arms its deadline. Returns null if the request was refused, which is then
// answered. An error in `described` precedes the admission.
template <class T>
PendingRef<T> AdmitDescribed(const LocalServiceParts& parts, const RequestContext& context, Rpc rpc,
                             const absl::StatusOr<AdminRequest>& described, Reply<T> reply,
                             bool audits = true) {
  if (!described.ok()) {
    PostReply(parts.host.requests(), std::move(reply), described.status());
    return nullptr;
  }
  return Admission{parts.gate, parts.metrics, parts.clock, parts.host.requests(), audits}.Admit(
      context, rpc, *described, std::move(reply));
}

// Runs `use(controller, pending)` on the metadata partition's shard.
template <class T, class Use>
void WithController(const LocalServiceParts& parts, PendingRef<T> pending, Use use) {
  parts.host.ShardOf(kMetadataGroup)
      .Post([&parts, pending = std::move(pending), use = std::move(use)]() mutable {
        Controller* controller = parts.controller();
        if (controller == nullptr)
          return pending->Answer(MakeError(Reason::STARTING, "the broker is starting"));
        use(*controller, std::move(pending));
      });
}

// These describe a request that names no resource, and one whose field `name` is a topic.
inline constexpr auto kOfCluster = [](const auto& request) { return AdminRequest(request, {}); };
inline constexpr auto kOfNamedTopic = [](const auto& request) {
  return AdminRequest(request, RequestScope().AddTopic(request.name()));
};

// Used only while the service is constructed. `describe(request)` returns an AdminRequest, or an
// error that precedes the admission. The parts must outlive the methods.
class AdminHandlers {
 public:
  AdminHandlers(const LocalServiceParts& parts, AdminMethods& methods)
      : parts_(parts), methods_(methods) {}

  // The handler gets an admitted request, on the caller's thread. It must not answer within the
  // call, so it uses AnswerLater for what it knows at once.
  template <class Request, class Answer, class Describe>
  void Add(Rpc rpc,
           void (*handler)(const LocalServiceParts&, const RequestContext&, const Request&,
                           const PendingRef<Answer>&),
           Describe describe) {
    methods_.Add<Request, Answer>(rpc, [=, &parts = parts_](const RequestContext& context,
                                                            const Request& request,
                                                            Reply<Answer> reply) {
      const auto pending = AdmitDescribed(parts, context, rpc, describe(request), std::move(reply));
      if (pending) handler(parts, context, request, pending);
    });
  }

  // The handler is a method of this broker's Controller. The row of `rpc` takes the call to the
  // broker that decides.
  template <class Request, class Answer, class Describe>
  void Add(Rpc rpc, void (Controller::*method)(Request, Reply<Answer>), Describe describe) {
    methods_.Add<Request, Answer>(
        rpc, [=, &parts = parts_](const RequestContext& context, const Request& request,
                                  Reply<Answer> reply) {
          auto pending = AdmitDescribed(parts, context, rpc, describe(request), std::move(reply));
          if (!pending) return;
          WithController(parts, std::move(pending),
                         [method, request](Controller& controller, const auto& answer) {
                           (controller.*method)(request, AnswerWith(answer));
                         });
        });
  }

  [[nodiscard]] const LocalServiceParts& parts() const { return parts_; }
  [[nodiscard]] AdminMethods& methods() const { return methods_; }

 private:
  const LocalServiceParts& parts_;
  AdminMethods& methods_;
};

// Each is in the file of its name, such as topic_calls.cc.
void AddClusterCalls(AdminHandlers& handlers);
void AddClusterSettingCalls(AdminHandlers& handlers);
void AddControllerCalls(AdminHandlers& handlers);
void AddDeleteRecordsCall(AdminHandlers& handlers);
void AddKeyReadCalls(AdminHandlers& handlers);
void AddPlacementCalls(AdminHandlers& handlers);
void AddProduceOnceCall(AdminHandlers& handlers);
void AddProducerCalls(AdminHandlers& handlers);
void AddStatusCalls(AdminHandlers& handlers);
void AddTopicCalls(AdminHandlers& handlers);
void AddTopicDefaultCalls(AdminHandlers& handlers);

// Returns the defaults as the request would leave them. Errors as ApplySettings.
absl::StatusOr<TopicConfig> ChangedDefaults(TopicConfig defaults,
                                            const v1::AlterTopicDefaultsRequest& request);
// Gives an admitted call to this broker's controller, or forwards it if the context says so.
void AskController(const LocalServiceParts& parts, const RequestContext& context,
                   ControllerCall call, Controller::TopicDone done);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_ADMIN_HANDLERS_H_
