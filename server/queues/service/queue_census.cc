#include "server/queues/service/queue_census.h"

#include <optional>
#include <string>
#include <utility>

namespace varve::server::queueing {
namespace {

constexpr uint32_t kSurveyedQueuesPerPage = 100;
// It outlasts an election, and leaves time to answer within the command line's default timeout.
constexpr Nanos kSurveyPatience = 5 * kSecond;

}  // namespace

Async<void> QueueCensus::Run(const Visitor& visit) {
  if (!scope_.backend.is_open()) co_return;
  const auto step = [&](size_t partition) {
    return VisitPartition(static_cast<uint32_t>(partition), visit);
  };
  (co_await ForEachIndex(kQueuesPartitions, kQueuesPartitions, step)).IgnoreError();
}

AsyncStatus QueueCensus::VisitPartition(uint32_t partition, const Visitor& visit) {
  const ServiceParts& parts = scope_.backend.parts();
  pb::QueueCommand command;
  command.mutable_list()->set_after(scope_.virtual_host().prefix());
  command.mutable_list()->set_limit(kSurveyedQueuesPerPage);
  while (!silent_.test(partition) && parts.home.running() && !scope_.closing) {
    const Future<std::optional<pb::QueueReply>> answer(parts.home.executor());
    answer.SetAt(parts.clock.Now() + kSurveyPatience, std::nullopt);
    scope_.backend.session(partition).Submit(
        command, [set = answer.InlineSetter()](const absl::Status& status, pb::QueueReply& got) {
          set(status.ok() ? std::optional(std::move(got)) : std::nullopt);
        });
    const std::optional<pb::QueueReply> page = co_await answer;
    if (!page) break;
    for (const pb::QueueInfo& queue : page->queues()) {
      if (!scope_.virtual_host().Owns(queue.definition().name())) co_return absl::OkStatus();
      visit(queue);
    }
    if (!page->more() || page->queues().empty()) co_return absl::OkStatus();
    command.mutable_list()->set_after(page->queues().rbegin()->definition().name());
  }
  silent_.set(partition);
  co_return absl::OkStatus();
}

}  // namespace varve::server::queueing
