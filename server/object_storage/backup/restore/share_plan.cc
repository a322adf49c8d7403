#include "server/object_storage/backup/restore/share_plan.h"

#include <algorithm>
#include <vector>

#include "common/base/error.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {
namespace {

// What a log takes on disk besides its entries. It also spreads the empty logs.
constexpr uint64_t kLogOverheadBytes = 16 << 10;

uint64_t DiskBytes(const stored::LogImage& image) { return ImageBytes(image) + kLogOverheadBytes; }

std::set<uint64_t> GroupsOfTopics(const Manifest& point, const std::set<std::string>& names) {
  std::set<uint64_t> groups;
  for (const stored::ManifestTopic& topic : point.topics())
    if (names.contains(topic.name()))
      groups.insert(topic.group_ids().begin(), topic.group_ids().end());
  return groups;
}

absl::Status LogFitsNowhere(const Manifest& point, const RestorePlan& plan, uint64_t total,
                            const stored::LogImage& image, uint64_t most_left) {
  uint64_t usable = 0;
  std::string nodes;
  for (const stored::RestoreShare& share : plan.shares()) {
    usable += UsableBytes(share.free_bytes());
    nodes += StrCat(nodes.empty() ? "node " : ", node ", share.node());
  }
  if (total > usable) return LackOfSpace("the restore point", total, nodes, usable);
  return LackOfSpace(PartitionNames(point)[GroupId(image.cut().group_id())], DiskBytes(image),
                     "beside the larger partitions, the emptiest broker", most_left);
}

}  // namespace

uint64_t FreeBytesAt(FileSystem& files, const std::string& path) {
  constexpr uint64_t kUnlimitedBytes = uint64_t{1} << 52;
  const absl::StatusOr<SpaceInfo> space = files.Space(path);
  return space.ok() ? std::min(space->free_bytes, kUnlimitedBytes) : kUnlimitedBytes;
}

uint64_t UsableBytes(uint64_t free_bytes) {
  return free_bytes - std::min(free_bytes / 16, uint64_t{1} << 30);
}

absl::Status LackOfSpace(const std::string& what, uint64_t bytes, const std::string& who,
                         uint64_t usable) {
  constexpr uint64_t kMiB = 1 << 20;
  return WithAdvice(
      MakeError(Reason::NO_SPACE, what, " needs ", (bytes + kMiB - 1) / kMiB,
                " MiB of disk space, and ", who, " can take ", usable / kMiB, " MiB"),
      "Enlarge the disks, add brokers, or leave topics out with restore.without_topics.");
}

absl::Status AssignLogs(const Manifest& point, const std::set<std::string>& omitted,
                        bool check_space, RestorePlan* plan) {
  const std::set<uint64_t> left_out = GroupsOfTopics(point, omitted);
  plan->mutable_nodes()->Resize(point.logs_size(), 0);
  std::map<uint32_t, uint64_t> loads;
  std::vector<int> unassigned;
  uint64_t total = 0;
  for (int i = 0; i < point.logs_size(); ++i) {
    const uint64_t group = point.logs(i).cut().group_id();
    if (GroupId(group) == kMetadataGroup) plan->set_nodes(i, plan->shares(0).node());
    if (left_out.contains(group)) {
      plan->set_nodes(i, 0);
      continue;
    }
    total += DiskBytes(point.logs(i));
    loads[plan->nodes(i)] += DiskBytes(point.logs(i));
    if (plan->nodes(i) == 0) unassigned.push_back(i);
  }
  std::ranges::stable_sort(unassigned, std::greater<>(),
                           [&](int i) { return DiskBytes(point.logs(i)); });
  for (const int i : unassigned) {
    const uint64_t bytes = DiskBytes(point.logs(i));
    uint32_t best = 0;
    uint64_t most_left = 0;
    for (const stored::RestoreShare& share : plan->shares()) {
      const uint64_t usable = UsableBytes(share.free_bytes());
      const uint64_t left = usable - std::min(usable, loads[share.node()]);
      most_left = std::max(most_left, left);
      if ((!check_space || bytes <= left) && (best == 0 || loads[share.node()] < loads[best]))
        best = share.node();
    }
    if (best == 0) return LogFitsNowhere(point, *plan, total, point.logs(i), most_left);
    loads[best] += bytes;
    plan->set_nodes(i, best);
  }
  return absl::OkStatus();
}

std::map<GroupId, NodeId> NodesOfLogs(const Manifest& point, const RestorePlan& plan) {
  std::map<GroupId, NodeId> nodes;
  for (int i = 0; i < std::min(point.logs_size(), plan.nodes_size()); ++i)
    if (plan.nodes(i) != 0)
      nodes.emplace(GroupId(point.logs(i).cut().group_id()), NodeId(plan.nodes(i)));
  return nodes;
}

std::set<std::string> TopicsLeftOut(const Manifest& point, const RestorePlan& plan) {
  const std::map<GroupId, NodeId> nodes = NodesOfLogs(point, plan);
  std::set<std::string> names;
  for (const stored::ManifestTopic& topic : point.topics())
    if (std::ranges::none_of(topic.group_ids(),
                             [&](uint64_t group) { return nodes.contains(GroupId(group)); }))
      names.insert(topic.name());
  return names;
}

bool HasLoadedAll(const stored::RestoreShare& share, const std::map<GroupId, NodeId>& nodes) {
  const std::set<uint64_t> loaded(share.loaded_group_ids().begin(), share.loaded_group_ids().end());
  return share.has_read_point() && share.loaded_group_ids_size() == share.loaded_times_ms_size() &&
         std::ranges::all_of(nodes, [&](const auto& log) {
           return log.second != NodeId(share.node()) || loaded.contains(log.first.value());
         });
}

}  // namespace varve::server
