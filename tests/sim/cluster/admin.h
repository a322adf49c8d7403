// Admin: the operator's command line. Its calls block while simulated time passes.
#ifndef VARVE_TESTS_SIM_CLUSTER_ADMIN_H_
#define VARVE_TESTS_SIM_CLUSTER_ADMIN_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "tests/sim/cluster/checker.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/monitor.h"

namespace varve::clustersim {

// What `varve doctor` reports.
struct Diagnosis {
  std::vector<server::Condition> conditions;
  std::string text;  // empty: the cluster is healthy
  [[nodiscard]] bool Has(ConditionCode code) const;
};

// Driven from outside events. After a violation, no time passes and every call fails.
class Admin {
 public:
  static constexpr Nanos kPatience = 60 * kSecond;
  template <class Request, class Answer>
  using Method = void (server::BrokerService::*)(server::RequestContext, Request,
                                                 server::Reply<Answer>);

  Admin(World& world, Machines& machines, Monitor& monitor, Checker& checker)
      : world_(world), machines_(machines), monitor_(monitor), checker_(checker) {}

  // Processes are supervised and the continuous checks run meanwhile.
  void Wait(Nanos span);
  // Waits until `obstacle` returns nothing. It is a violation if that takes longer than `limit`.
  bool Await(std::string_view goal, absl::FunctionRef<std::string()> obstacle,
             Nanos limit = kPatience);
  // It is a violation if `status` is an error.
  bool Require(std::string_view what, const absl::Status& status);

  template <class Request, class Answer>
  absl::StatusOr<Answer> Ask(size_t node, Method<Request, Answer> method, Request request) {
    return Exchange<Answer>(node, [&](server::Broker& broker, server::Reply<Answer> reply) {
      (broker.service().*method)(Context(), std::move(request), std::move(reply));
    });
  }
  // Repeats the request until a controller gives a final answer.
  template <class Request, class Answer>
  absl::StatusOr<Answer> AskController(Method<Request, Answer> method, const Request& request) {
    absl::StatusOr<Answer> answer;
    absl::Status status = Repeat([&](size_t controller) {
      answer = Ask(controller, method, request);
      return answer.status();
    });
    if (!status.ok()) return status;
    return answer;
  }

  Diagnosis Doctor();
  // Writes a security record. It is a quota, because a cluster without a super user takes no user.
  bool ChangeUsers();

 private:
  server::RequestContext Context() {
    return world_.cluster.Context(world_.options.request_timeout);
  }
  absl::Status Repeat(absl::FunctionRef<absl::Status(size_t controller)> attempt);

  template <class Answer>
  absl::StatusOr<Answer> Exchange(
      size_t node, absl::FunctionRef<void(server::Broker&, server::Reply<Answer>)> send) {
    if (!world_.Serves(node)) return MakeError(Reason::UNAVAILABLE, "it has not started");
    ++world_.operations;
    const auto answer = std::make_shared<std::optional<absl::StatusOr<Answer>>>();
    send(world_.cluster.node(node).broker(),
         [answer](absl::StatusOr<Answer> got) { *answer = std::move(got); });
    world_.cluster.scheduler.RunUntil([&] { return answer->has_value(); },
                                      world_.options.request_timeout + kSecond);
    if (!answer->has_value()) return MakeError(Reason::OUTCOME_UNKNOWN, "no answer came");
    return **std::move(answer);
  }

  World& world_;
  Machines& machines_;
  Monitor& monitor_;
  Checker& checker_;
  uint64_t ticks_ = 0;
  uint64_t connection_quota_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_ADMIN_H_
