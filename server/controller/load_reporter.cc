#include "server/controller/load_reporter.h"

#include <algorithm>
#include <utility>

#include "server/controller/replica_reporter.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

// A measurement visits every replica, so a broker with very many measures less often.
constexpr Nanos kLoadReportInterval = kSecond;
constexpr Nanos kLoadReportIntervalPerReplica = 40'000;

std::optional<ReplicaEnd> EndIfLeaderless(const Partition& partition, const ClusterView& view) {
  const auto leader = view.LeaderOf(partition.group());
  if (leader && view.IsLive(leader->node)) return std::nullopt;
  const LogEnd end = partition.log().end();
  return ReplicaEnd{partition.self().epoch,
                    end.last_term,
                    end.last_index,
                    end.next_offset,
                    !partition.suspicion().ok(),
                    !partition.log().damaged_ranges().empty()};
}

}  // namespace

std::shared_ptr<LoadReporter> LoadReporter::Start(ReplicaReporter& sender, PartitionHost& host,
                                                  const storage::DataDirectory& directory,
                                                  const Clock& clock, DiskSpace space) {
  std::shared_ptr<LoadReporter> reporter(
      new LoadReporter(sender, host, directory, clock, std::move(space)));
  reporter->Arm(0);
  return reporter;
}

void LoadReporter::Arm(Nanos wait) {
  host_.ShardOf(kMetadataGroup).RunAt(clock_.Now() + wait, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Measure();
  });
}

// The directory also knows the logs that are not open yet. Each shard writes to its own items.
void LoadReporter::Measure() {
  auto measured = std::make_shared<Loads>();
  for (const storage::LogStats& log : directory_.log_stats())
    measured->push_back({log.group, log.bytes});
  std::ranges::sort(*measured, {}, &ReplicaLoad::group);
  const auto visit = [measured, &view = host_.view()](Partition& partition) {
    const auto at = std::ranges::lower_bound(*measured, partition.group(), {}, &ReplicaLoad::group);
    if (at == measured->end() || at->group != partition.group()) return;
    at->bytes += partition.staged_bytes();
    at->traffic_bytes = partition.TakeTrafficBytes();
    at->end = EndIfLeaderless(partition, view);
  };
  host_.ForEach(visit, [weak = weak_from_this(), measured, &home = host_.ShardOf(kMetadataGroup)] {
    home.Post([weak, measured] {
      if (const auto self = weak.lock()) self->Send(*measured);
    });
  });
}

void LoadReporter::Send(const Loads& measured) {
  const absl::StatusOr<SpaceInfo> space = space_();
  if (!space.ok()) return Arm(kLoadReportInterval);
  LoadReport report{directory_.identity().node, directory_.identity().directory, space->total_bytes,
                    space->free_bytes, first_};
  auto known = reported_.begin();
  for (const ReplicaLoad& now : measured) {
    for (; known != reported_.end() && known->first < now.group; ++known)
      report.replicas.push_back({known->first});
    const bool is_known = known != reported_.end() && known->first == now.group;
    const uint64_t before = is_known ? (known++)->second : 0;
    if (now.bytes != before || now.traffic_bytes > 0 || now.end) report.replicas.push_back(now);
  }
  for (; known != reported_.end(); ++known) report.replicas.push_back({known->first});
  const Nanos interval = static_cast<Nanos>(measured.size()) * kLoadReportIntervalPerReplica;
  SendParts(std::move(report), std::max(kLoadReportInterval, interval));
}

void LoadReporter::SendParts(LoadReport report, Nanos interval) {
  report.last = report.replicas.size() <= kMaxReplicaLoads;
  LoadReport rest = report;
  const auto count = static_cast<ptrdiff_t>(std::min(report.replicas.size(), kMaxReplicaLoads));
  report.replicas.erase(report.replicas.begin() + count, report.replicas.end());
  rest.replicas.erase(rest.replicas.begin(), rest.replicas.begin() + count);
  rest.first = false;
  auto answered = [weak = weak_from_this(), sent = report.replicas, rest = std::move(rest),
                   interval](const absl::StatusOr<ReportReply>& reply) mutable {
    const auto self = weak.lock();
    if (self == nullptr) return;
    // After an error, it is unknown what the controller has taken.
    self->first_ = !reply.ok() || reply->wants_all_loads;
    if (self->first_) {
      self->reported_.clear();
      return self->Arm(reply.ok() ? 0 : interval);
    }
    for (const ReplicaLoad& load : sent) {
      self->reported_[load.group] = load.bytes;
      if (load.bytes == 0) self->reported_.erase(load.group);
    }
    if (rest.replicas.empty()) return self->Arm(interval);
    self->SendParts(std::move(rest), interval);
  };
  sender_.AskController({.reports = {}, .load = std::move(report)}, std::move(answered));
}

}  // namespace varve::server
