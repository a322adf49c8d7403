#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/api/queue_types/delay_queue.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/service/queue_operations.h"

namespace varve::server::queueing {
namespace {

constexpr uint32_t kMaxListedQueues = 1'000;
// Names spread evenly over the partitions, so one round usually fills the largest page.
constexpr uint32_t kQueuesPerLeader = 100;

// The last stored name that sorts before `prefix`.
std::string NameBefore(std::string prefix) {
  const auto last = static_cast<unsigned char>(prefix.back());
  prefix.pop_back();
  if (last == 0) return prefix;
  prefix.push_back(static_cast<char>(last - 1));
  prefix.resize(queues::kMaxStoredNameBytes, '\xff');
  return prefix;
}

// Asks all leaders for their next queues, in rounds, until the page is full.
class QueueListing : public std::enable_shared_from_this<QueueListing> {
 public:
  QueueListing(ScopeRef scope, ListQueuesRequest request, QueueReply<ListQueuesReply> reply)
      : scope_(std::move(scope)), request_(std::move(request)), reply_(std::move(reply)) {}

  void AskLeaders(const std::string& after) {
    pb::QueueCommand command;
    command.mutable_list()->set_after(after);
    command.mutable_list()->set_limit(kQueuesPerLeader);
    const Join join([self = shared_from_this()](const absl::Status& status) {
      status.ok() ? self->EndRound() : self->reply_(status);
    });
    for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
      scope_->backend.session(partition).Submit(
          command,
          [this, done = join.Add()](const absl::Status& status, pb::QueueReply& page) mutable {
            Add(page);
            done(status);
          });
    join.Seal();
  }

 private:
  void Add(pb::QueueReply& page) {
    if (page.more() && !page.queues().empty()) {
      const std::string& last = page.queues().rbegin()->definition().name();
      if (!complete_through_ || last < *complete_through_) complete_through_ = last;
    }
    for (pb::QueueInfo& queue : *page.mutable_queues()) round_.push_back(std::move(queue));
  }

  [[nodiscard]] bool Selects(std::string_view stored) const {
    return (request_.all_virtual_hosts || scope_->virtual_host().Owns(stored)) &&
           queues::PlainName(stored).starts_with(request_.prefix);
  }

  void EndRound() {
    const std::optional<std::string> through = std::exchange(complete_through_, std::nullopt);
    for (pb::QueueInfo& queue : std::exchange(round_, {})) {
      queue.set_partition(PartitionOfQueue(queue.definition().name()));
      const std::string& name = queue.definition().name();
      if (!request_.with_delay_queues && queues::IsDelayQueue(name)) continue;
      if (Selects(name) && (!through || name <= *through) &&
          scope_->connection->MayDescribeStored(Resource::Kind::kQueue, name))
        found_.push_back(std::move(queue));
    }
    const size_t limit = std::clamp(request_.limit, 1U, kMaxListedQueues);
    const bool goes_on = through && (request_.all_virtual_hosts || Selects(*through));
    if (goes_on && found_.size() < limit && !scope_->closing) return AskLeaders(*through);
    std::ranges::sort(found_, [](const pb::QueueInfo& a, const pb::QueueInfo& b) {
      return a.definition().name() < b.definition().name();
    });
    const bool more = goes_on || found_.size() > limit;
    found_.resize(std::min(limit, found_.size()));
    reply_(ListQueuesReply{std::move(found_), more});
  }

  const ScopeRef scope_;
  const ListQueuesRequest request_;
  QueueReply<ListQueuesReply> reply_;
  std::vector<pb::QueueInfo> found_;
  std::vector<pb::QueueInfo> round_;
  std::optional<std::string> complete_through_;  // Some partition has more behind this name.
};

}  // namespace

void ListQueues(const ScopeRef& scope, ListQueuesRequest request,
                QueueReply<ListQueuesReply> reply) {
  if (!scope->backend.is_open() || request.prefix.size() > queues::kMaxQueueNameBytes)
    return reply(ListQueuesReply{});
  const std::string first =
      request.all_virtual_hosts ? request.prefix : scope->virtual_host().Qualify(request.prefix);
  const std::string after = request.after < first
                                ? NameBefore(first)
                                : request.after.substr(0, queues::kMaxStoredNameBytes);
  std::make_shared<QueueListing>(scope, std::move(request), std::move(reply))->AskLeaders(after);
}

}  // namespace varve::server::queueing
