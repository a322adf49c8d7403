#include "server/object_storage/backup/restore/restored_policies.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/api/queue_types/virtual_host.h"
#include "varve/state/v1/route.pb.h"

namespace varve::server {
namespace {

constexpr std::string_view kRoutesVersionKey = "v";
constexpr std::string_view kDroppingPolicyKeys[] = {"message-ttl", "expires", "max-length",
                                                    "max-length-bytes", "delivery-limit"};

// Returns the removed keys with their values.
std::string RemoveLimits(state::v1::FieldTable* definition) {
  std::string removed;
  auto& entries = *definition->mutable_entries();
  for (auto entry = entries.begin(); entry != entries.end();) {
    if (std::ranges::count(kDroppingPolicyKeys, entry->name()) == 0 ||
        entry->value().integer() < 0) {
      ++entry;
      continue;
    }
    removed += StrCat(removed.empty() ? "" : ", ", entry->name(), "=", entry->value().integer());
    // Without the key, a quorum queue would have the default limit.
    if (entry->name() == "delivery-limit")
      entry->mutable_value()->set_integer(-1);
    else
      entry = entries.erase(entry);
  }
  return removed;
}

}  // namespace

bool MayBePolicyKey(std::string_view key) { return key.starts_with('b'); }

absl::Status SuspendPolicyLimits(const KeyedValues& routes, const LossReport& report,
                                 LogTail* tail) {
  report(
      "the list of policies may be outdated; the queues keep theirs until you change any policy, "
      "so set them all again");
  std::vector<KeyedChange> changes;
  for (const auto& [key, value] : routes) {
    state::v1::RouteChange change;
    if (!change.ParseFromString(value) || !change.has_policy()) continue;
    const std::string removed = RemoveLimits(change.mutable_policy()->mutable_definition());
    if (removed.empty()) continue;
    report(StrCat("policy ", queues::NameInMessage(change.policy().name()),
                  " has lost these limits, which may be outdated: ", removed));
    changes.push_back({key, change.SerializeAsString()});
  }
  // Each restore has a later term. Without a version of the policies, no leader distributes them.
  state::v1::RouteVersion version;
  version.set_version(tail->term().value() << 32);
  changes.push_back({std::string(kRoutesVersionKey), version.SerializeAsString()});
  return tail->AddChanges(changes);
}

}  // namespace varve::server
