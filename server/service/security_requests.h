// SecurityRequests: the steps that the operations of security share.
#ifndef VARVE_SERVER_SERVICE_SECURITY_REQUESTS_H_
#define VARVE_SERVER_SERVICE_SECURITY_REQUESTS_H_

#include <functional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "server/api/admin_methods.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/security_messages.h"
#include "server/api/work_pool.h"
#include "server/controller/controller_client.h"
#include "server/security/audit_texts.h"
#include "server/security/broker_security.h"
#include "server/security/security_changes.h"
#include "server/service/admission.h"

namespace varve::server {

// All references outlive the service.
struct LocalSecurityServiceParts {
  const Clock& clock;
  Gate& gate;
  WorkPool& workers;
  BrokerMetrics& metrics;
  BrokerSecurity& security;
  const Catalogue& catalogue;
  Executor& home;      // the metadata partition's shard
  Executor& requests;  // PartitionHost::requests
  ControllerClient& controller_client;
  // Removes the queues and routes of a deleted virtual host. Thread-safe.
  std::function<void(queues::VirtualHost, SecurityService::Done<RemovedContents>)> remove_contents;
};

// What admission and the audit log need to know of a request.
struct SecurityCall {
  Rpc rpc;
  std::vector<std::string> required_features;
  std::vector<std::string> audited = {};  // one event for each
  size_t bytes = 0;
  bool has_secret = false;
  bool own_password = false;  // needs no right

  // A request that only validates is not audited.
  template <class Message>
  static SecurityCall Of(Rpc rpc, const Message& request, std::vector<std::string> audited = {}) {
    if constexpr (requires { request.validate_only(); })
      if (request.validate_only()) audited.clear();
    return {rpc,
            {request.required_features().begin(), request.required_features().end()},
            std::move(audited),
            request.SpaceUsedLong()};
  }

  friend RequestScope ScopeOf(const SecurityCall& call) {
    static constexpr Rights kLoginOnly;
    // More than an uncounted call, because these requests queue for a worker.
    return {.bytes = 2 * limits::kUncountedCallBytes + call.bytes,
            .rights = call.own_password ? &kLoginOnly : nullptr};
  }
};

// Thread-safe. Key derivation and listings run on a worker, and changes then go to the controller.
class SecurityRequests {
 public:
  explicit SecurityRequests(const LocalSecurityServiceParts& parts) : parts_(parts) {}
  [[nodiscard]] const LocalSecurityServiceParts& parts() const { return parts_; }

  // Adds an operation whose handler begins with Admit, Change or List.
  template <class Request, class Answer>
  void Add(AdminMethods& methods, Rpc rpc,
           void (*handler)(SecurityRequests&, const RequestContext&, const Request&,
                           Reply<Answer>)) {
    methods.Add<Request, Answer>(rpc, std::bind_front(handler, std::ref(*this)));
  }

  // Null if the request was refused.
  template <class T>
  PendingRef<T> Admit(const RequestContext& context, const SecurityCall& call, Reply<T> reply);
  // Runs `work` on a worker, unless the request has been answered by then.
  template <class T>
  void OnWorker(const RequestContext& context, const PendingRef<T>& pending, Task work);
  // Sends `prepare()` to the controller, and answers with `convert(result)`. A `convert` that also
  // takes the Pending answers it itself.
  template <class T, class Prepare, class Convert>
  void Change(const RequestContext& context, const SecurityCall& call, Reply<T> reply,
              Prepare prepare, Convert convert);
  // Answers with `read(data)`.
  template <class T, class Read>
  void List(const RequestContext& context, const SecurityCall& call, Reply<T> reply, Read read);

 private:
  const LocalSecurityServiceParts& parts_;
};

// Each is in the file of its name, such as user_calls.cc.
void AddPermissionCalls(SecurityRequests& requests, AdminMethods& methods);
void AddUserCalls(SecurityRequests& requests, AdminMethods& methods);
void ServeAlterUser(SecurityRequests& requests, const RequestContext& context,
                    const v1::AlterUserRequest& request, ScramChanges scram,
                    Reply<v1::AlterUserReply> reply);

inline size_t ReplyBytesOf(const google::protobuf::Message& reply) { return reply.SpaceUsedLong(); }
size_t ReplyBytesOf(const ListUsersReply& reply);
size_t ReplyBytesOf(const ListAclsReply& reply);

template <class T>
void AnswerIfMemory(PendingReply<T>& pending, T reply) {
  if (absl::Status memory = pending.ReserveReply(ReplyBytesOf(reply)); !memory.ok())
    return pending.Answer(std::move(memory));
  pending.Answer(std::move(reply));
}

template <class T>
PendingRef<T> SecurityRequests::Admit(const RequestContext& context, const SecurityCall& call,
                                      Reply<T> reply) {
  const Admission admission{parts_.gate, parts_.metrics, parts_.clock, parts_.requests, false};
  return admission.Admit(context, call.rpc, call, std::move(reply));
}

// The detour keeps a pool without threads from answering within the call.
template <class T>
void SecurityRequests::OnWorker(const RequestContext& context, const PendingRef<T>& pending,
                                Task work) {
  ClientRef client = context.client ? context.client : std::make_shared<ClientShare>();
  parts_.requests.Post(
      [this, client = std::move(client), pending, work = std::move(work)]() mutable {
        if (parts_.gate.closed()) return pending->Answer(BrokerStopping());
        parts_.workers.Post(client, [pending, task = std::move(work)]() mutable {
          if (!pending->answered()) task();
        });
      });
}

template <class T, class Prepare, class Convert>
void SecurityRequests::Change(const RequestContext& context, const SecurityCall& call,
                              Reply<T> reply, Prepare prepare, Convert convert) {
  const PendingRef<T> pending = Admit(context, call, std::move(reply));
  if (!pending) return;
  absl::Status allowed;
  if (call.has_secret && !parts_.security.authenticator().AcceptsPasswords(context))
    allowed = PasswordNeedsTls(context);
  auto finish = [this, context, call, pending, convert](const absl::StatusOr<std::string>& bytes) {
    SecurityResult result;
    absl::Status status = bytes.status();
    if (bytes.ok() && !result.ParseFromString(*bytes))
      status = MakeError(Reason::INTERNAL, "the controller's answer does not parse");
    for (const std::string& what : call.audited)
      AuditChange(parts_.gate, context, call.rpc, what, status);
    for (const auto& list : result.deleted())
      for (const AclFields& acl : list.acls())
        AuditChange(parts_.gate, context, call.rpc, AuditedAcl(AclOf(acl)), status);
    if (!status.ok()) return pending->Answer(status);
    if constexpr (std::is_invocable_v<Convert, const SecurityResult&>) {
      pending->Answer(convert(result));
    } else {
      convert(result, pending);
    }
  };
  OnWorker(context, pending,
           [this, allowed, deadline = context.deadline, cancellation = context.cancellation,
            prepare = std::move(prepare), finish,
            unrestricted = parts_.security.IsUnrestricted(context.identity)] {
             if (!allowed.ok()) return finish(allowed);
             absl::StatusOr<SecurityChange> change = prepare();
             if (!change.ok()) return finish(change.status());
             change->set_by_super_user(unrestricted);
             parts_.home.Post(
                 [this, deadline, cancellation, finish, bytes = change->SerializeAsString()] {
                   parts_.controller_client.SubmitForResult(ChangeSecurityRequest{bytes}, deadline,
                                                            finish, cancellation);
                 });
           });
}

template <class T, class Read>
void SecurityRequests::List(const RequestContext& context, const SecurityCall& call, Reply<T> reply,
                            Read read) {
  const PendingRef<T> pending = Admit(context, call, std::move(reply));
  if (!pending) return;
  OnWorker(context, pending, [this, pending, read = std::move(read)] {
    AnswerIfMemory<T>(*pending, parts_.security.store().Read(read));
  });
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SECURITY_REQUESTS_H_
