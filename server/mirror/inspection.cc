#include "server/mirror/inspection.h"

#include <algorithm>

#include "server/api/security.h"
#include "server/mirror/acl_scope.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kConcurrentProbes = 4;
constexpr Nanos kProbePatience = 20 * kSecond;

// Only the first partition of a fetch is sure to get a whole batch, so each needs its own.
Job ProbePartitions(MirrorScope& scope, std::vector<FetchFrom>* left, Problems* problems) {
  const MonoTime give_up = scope.local.Now() + kProbePatience;
  while (!left->empty() && scope.local.Now() < give_up) {
    const std::vector<FetchFrom> asked = {left->back()};
    left->pop_back();
    const PartitionName& name = asked[0].route.name;
    const auto add = [&](std::string_view code, std::string_view why, bool blocking) {
      problems->push_back({code, StrCat("partition ", name.second, " cannot be copied: ", why),
                           name.first, blocking});
    };
    absl::StatusOr<FetchedPartitions> fetched = co_await scope.source.Fetch(asked, 1, 0);
    if (!fetched.ok()) {
      add(kSourceUnavailable, MessageOf(fetched.status()), true);
      break;
    }
    const FetchedPartition& partition = (*fetched)[name];
    const absl::Status valid = ScanBatches(partition.records, asked[0].offset).status;
    if (partition.error == kafka::ErrorCode::TOPIC_AUTHORIZATION_FAILED) {
      add(kSourceUnavailable, "the mirror's user may not read the topic", true);
    } else if (!valid.ok()) {
      add(kSourceInvalid, MessageOf(valid), true);
    } else if (partition.error != kafka::ErrorCode::NONE &&
               partition.error != kafka::ErrorCode::OFFSET_OUT_OF_RANGE) {
      add(kNotChecked, DescribeSourceError(partition.error), false);
    }
  }
}

}  // namespace

Async<int64_t> CheckReadable(MirrorScope& scope, const std::vector<SourceRoute>& routes,
                             Problems* problems) {
  SourceOffsets starts = co_await scope.source.ListOffsets(routes, SourceClient::Bound::kStart);
  const SourceOffsets ends =
      co_await scope.source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  starts.status.Update(ends.status);
  if (!starts.status.ok())
    problems->push_back({kSourceUnavailable, std::string(MessageOf(starts.status))});
  int64_t offsets = 0;
  std::vector<FetchFrom> left;
  for (const SourceRoute& route : routes) {
    const auto start = starts.offsets.find(route.name);
    const auto end = ends.offsets.find(route.name);
    if (start == starts.offsets.end() || end == ends.offsets.end()) continue;
    offsets = AddCounts(offsets, end->second - start->second);
    if (route.name.second == 0 || start->second < end->second)
      left.push_back({route, start->second});
  }
  // The probes take from the back, so they see the first partition of every topic early.
  std::stable_partition(left.begin(), left.end(),
                        [](const FetchFrom& one) { return one.route.name.second != 0; });
  std::vector<Job> probes(kConcurrentProbes);
  for (Job& probe : probes) probe = ProbePartitions(scope, &left, problems);
  for (const Job& probe : probes) co_await probe;
  if (!left.empty())
    problems->push_back(
        Warning(kNotChecked, StrCat("whether ", left.size(), " further partitions can be read")));
  co_return starts.status.ok() ? offsets : -1;
}

// Kafka may open such a topic to everybody, with allow.everyone.if.no.acl.found.
Job NoteTopicsWithoutAcls(LocalCluster& local, const std::set<std::string>& topics,
                          std::vector<Acl> copied, Problems* problems) {
  const Security& security = *local.services().security;
  if (const absl::Status enforced = security.CheckUsersAreEnforced(); !enforced.ok()) {
    const auto needs_users = [](const Acl& acl) {
      return acl.user != kAnonymousPrincipal || !acl.allow;
    };
    if (std::ranges::any_of(copied, needs_users))
      problems->push_back({kAclRefused, StrCat("the source's ACLs cannot be copied, because ",
                                               MessageOf(enforced), ", or use --no-acls")});
    co_return;
  }
  if (!security.checks_rights()) co_return;
  const ListAclsRequest all;
  const auto here =
      co_await local.Ask(*local.services().security_service, &SecurityService::ListAcls, all);
  if (here.ok()) copied.insert(copied.end(), here->acls.begin(), here->acls.end());
  std::set<std::string> closed = topics;
  for (const Acl& acl : copied) {
    if (!acl.allow || acl.kind != Resource::Kind::kTopic) continue;
    const AclTarget target = AclTarget::Of(acl);
    for (auto at = closed.lower_bound(target.name); at != closed.end() && target.Covers({*at});)
      at = closed.erase(at);
  }
  for (const std::string& topic : closed)
    problems->push_back(
        Warning(kAclMissing, "no ACL will let a user read or write the topic here", topic));
}

}  // namespace varve::server::mirror
