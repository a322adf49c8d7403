#include "server/queues/service/virtual_host_cleaner.h"

#include <memory>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/api/gate.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/api/security.h"
#include "server/cluster/cluster_view.h"

namespace varve::server::queueing {
namespace {

// The broker that took the request gets this long to count the queues.
constexpr Nanos kLeftoverDelay = 2 * kSecond;
constexpr Nanos kRouteInspectionInterval = 5 * kSecond;
// Clients share the session, so it gets the deletions in small rounds.
constexpr size_t kDeletionsPerRound = 64;
constexpr uint32_t kQueuesPerPage = 250;

// Counts and then deletes the queues that a virtual host has in one partition.
class PartitionCleanup : public std::enable_shared_from_this<PartitionCleanup> {
 public:
  PartitionCleanup(PartitionSession& session, queues::VirtualHost host,
                   std::shared_ptr<RemovedContents> counts, StatusDone done)
      : session_(session),
        host_(std::move(host)),
        counts_(std::move(counts)),
        done_(std::move(done)) {}

  void List(const std::string& after) {
    pb::QueueCommand command;
    command.mutable_list()->set_after(after);
    command.mutable_list()->set_limit(kQueuesPerPage);
    session_.Submit(std::move(command),
                    [self = shared_from_this()](const absl::Status& status, pb::QueueReply& page) {
                      status.ok() ? self->OnPage(page) : self->done_(status);
                    });
  }

 private:
  void OnPage(const pb::QueueReply& page) {
    for (const pb::QueueInfo& queue : page.queues()) {
      if (!host_.Owns(queue.definition().name())) return DeleteSome();
      const pb::QueueStatistics& now = queue.statistics();
      if (queues::IsDelayQueue(queue.definition().name())) {
        counts_->messages += now.refused_dead_letters();
      } else {
        ++counts_->queues;
        counts_->messages += now.outbound();
      }
      counts_->messages += now.ready() + now.delayed() + now.unacknowledged();
      ids_.push_back(queue.id());
    }
    if (!page.more() || page.queues().empty()) return DeleteSome();
    List(page.queues().rbegin()->definition().name());
  }

  void DeleteSome() {
    if (ids_.empty()) return done_(absl::OkStatus());
    const Join join([self = shared_from_this()](const absl::Status& status) {
      status.ok() ? self->DeleteSome() : self->done_(status);
    });
    for (size_t i = 0; i < kDeletionsPerRound && !ids_.empty(); ++i, ids_.pop_back()) {
      pb::QueueCommand command;
      command.set_queue_id(ids_.back());
      command.mutable_remove();
      session_.Submit(std::move(command),
                      [done = join.Add()](const absl::Status& status, pb::QueueReply&) mutable {
                        done(ReasonOf(status) == Reason::UNKNOWN_QUEUE ? absl::OkStatus() : status);
                      });
    }
    join.Seal();
  }

  PartitionSession& session_;
  const queues::VirtualHost host_;
  const std::shared_ptr<RemovedContents> counts_;
  StatusDone done_;
  std::vector<uint64_t> ids_;
};

}  // namespace

void VirtualHostCleaner::Remove(const queues::VirtualHost& host, Done done) {
  const auto counts = std::make_shared<RemovedContents>();
  if (!backend_.is_open()) return done(*counts);
  const Join join([counts, done = std::move(done)](const absl::Status& status) mutable {
    status.ok() ? done(*counts) : done(status);
  });
  pb::RouteRequest request;
  request.set_drop_virtual_host(host.prefix());
  backend_.routes().Change(std::move(request), join.Add());
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
    std::make_shared<PartitionCleanup>(backend_.session(partition), host, counts, join.Add())
        ->List(host.prefix());
  join.Seal();
}

void VirtualHostCleaner::Inspect(const std::vector<pb::QueueInfo>& led) {
  queues::VirtualHost last;
  for (const pb::QueueInfo& queue : led) {
    if (last.Owns(queue.definition().name())) continue;
    last = queues::VirtualHost::Of(queue.definition().name());
    Suspect(last);
  }
}

void VirtualHostCleaner::Suspect(const queues::VirtualHost& host) {
  const ServiceParts& parts = backend_.parts();
  const Security* security = parts.gate.security();
  if (security != nullptr && security->WasDeleted(host))
    due_.try_emplace(host, parts.clock.Now() + kLeftoverDelay);
}

void VirtualHostCleaner::InspectRoutes(MonoTime now) {
  const ServiceParts& parts = backend_.parts();
  inspect_routes_at_ = now + kRouteInspectionInterval;
  const Security* security = parts.gate.security();
  if (security == nullptr || !security->HasDeletedVirtualHosts()) return;
  const auto leader = parts.view.LeaderOf(kRoutesPartition);
  if (!leader || leader->node != parts.self) return;
  backend_.routes().WhenCurrent([this](const absl::Status&) {
    const std::vector<queues::VirtualHost> hosts = backend_.routes().Read()->VirtualHosts();
    for (const queues::VirtualHost& host : hosts) Suspect(host);
  });
}

// After a failure, a later inspection finds the virtual host again.
void VirtualHostCleaner::Tick(MonoTime now) {
  if (backend_.parts().index == 0 && now >= inspect_routes_at_) InspectRoutes(now);
  if (removing_ || due_.empty() || now < due_.begin()->second) return;
  removing_ = true;
  const queues::VirtualHost host = due_.begin()->first;
  Remove(host, [this, host](const absl::StatusOr<RemovedContents>&) {
    due_.erase(host);
    removing_ = false;
  });
}

}  // namespace varve::server::queueing
