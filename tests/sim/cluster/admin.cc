#include "tests/sim/cluster/admin.h"

#include "tests/support/server/security_calls.h"

#include <algorithm>

namespace varve::clustersim {
namespace {

constexpr Nanos kAdminTick = 100 * kMillisecond;
constexpr Nanos kElectionPatience = 20 * kSecond;

}  // namespace

bool Diagnosis::Has(ConditionCode code) const {
  return std::ranges::count(conditions, code, &server::Condition::code) > 0;
}

void Admin::Wait(Nanos span) {
  for (; span > 0 && !world_.oracle.broken(); span -= kAdminTick) {
    if (++ticks_ % 10 == 0) checker_.Look();
    world_.cluster.scheduler.RunFor(std::min(span, kAdminTick));
    machines_.Supervise();
    monitor_.Look();
  }
}

bool Admin::Await(std::string_view goal, absl::FunctionRef<std::string()> obstacle, Nanos limit) {
  const MonoTime end = world_.Now() + limit;
  for (Wait(kAdminTick); !world_.oracle.broken(); Wait(kAdminTick)) {
    const std::string why = obstacle();
    if (why.empty()) break;
    if (world_.Now() >= end)
      world_.oracle.Violate("waited ", limit / kSecond, " s until ", goal, ": ", why);
  }
  return !world_.oracle.broken();
}

bool Admin::Require(std::string_view what, const absl::Status& status) {
  if (!status.ok() && !world_.oracle.broken())
    world_.oracle.Violate(what, " failed: ", MessageOf(status));
  return !world_.oracle.broken();
}

absl::Status Admin::Repeat(absl::FunctionRef<absl::Status(size_t controller)> attempt) {
  absl::Status status = MakeError(Reason::UNAVAILABLE, "there is no controller");
  const MonoTime end = world_.Now() + kElectionPatience;
  for (; world_.Now() < end && !world_.oracle.broken(); Wait(kAdminTick)) {
    const auto controller = machines_.LeaderOf(kMetadataGroup);
    if (!controller) continue;
    status = attempt(*controller);
    if (status.ok()) break;
    const auto& info = InfoOf(ReasonOf(status));
    if (!info.retryable && info.outcome == Outcome::NOT_APPLIED) break;
  }
  return status;
}

Diagnosis Admin::Doctor() {
  constexpr size_t kMostShown = 6;
  Diagnosis out;
  for (const size_t node : world_.Members()) {
    const auto reply = Ask(node, server::kDescribeBrokerCall, v1::DescribeBrokerRequest());
    if (!reply.ok()) {
      out.text += StrCat("\n    broker ", node + 1, " does not answer: ", MessageOf(reply.status()),
                         "; it waits for ", world_.cluster.node(node).waits_for());
      continue;
    }
    for (const server::Condition& condition : server::ReadConditions(reply->conditions())) {
      out.conditions.push_back(condition);
      if (out.conditions.size() > kMostShown) continue;
      out.text += StrCat("\n    broker ", node + 1, ", group ", condition.group, ": ",
                         InfoOf(condition.code).name, ": ", condition.cause);
    }
  }
  return out;
}

bool Admin::ChangeUsers() {
  v1::AlterQuotaRequest request;
  request.set_user("alice");
  request.set_connections(++connection_quota_);
  const auto alter = [&](server::Broker& broker, server::Reply<v1::AlterQuotaReply> reply) {
    broker.service().CallAdmin(Context(), request, std::move(reply));
  };
  return Require("a change of a user's quota", Repeat([&](size_t controller) {
                   return Exchange<v1::AlterQuotaReply>(controller, alter).status();
                 }));
}

}  // namespace varve::clustersim
