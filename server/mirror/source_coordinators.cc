#include "server/mirror/source_coordinators.h"

#include <algorithm>
#include <vector>

#include "common/base/host_port.h"
#include "common/base/text.h"
#include "server/kafka_protocol/wire/find_coordinator.h"

namespace varve::server::mirror {
namespace {

using FoundCoordinators = std::vector<kafka::wire::FindCoordinatorResponse::Coordinator>;

// Their Java hash codes are consecutive, so they cover up to 279 of Kafka's partitions. With any
// other hash, they miss one of 16 partitions once in four million clusters.
std::vector<std::string> CoveringGroupNames(const std::string& prefix) {
  constexpr int kJavaHashFactor = 31;
  constexpr int kNames = 9 * kJavaHashFactor;
  std::vector<std::string> names;
  names.reserve(kNames);
  for (int i = 0; i < kNames; ++i)
    names.push_back(ProbeName(prefix) + static_cast<char>('A' + i / kJavaHashFactor) +
                    static_cast<char>('A' + i % kJavaHashFactor));
  return names;
}

// Only version 4 takes several names.
AsyncOr<FoundCoordinators> AskForCoordinators(SourceClient& source,
                                              std::vector<std::string> names) {
  kafka::wire::FindCoordinatorRequest request;
  request.coordinator_keys = names;
  const auto all = co_await source.Ask(source.any_broker(), request, 4, 4);
  if (all.ok()) co_return all->coordinators;
  request.coordinator_keys.clear();
  FoundCoordinators found;
  for (const std::string& name : names) {
    request.key = name;
    VARVE_CO_ASSIGN_OR_RETURN(const auto one,
                              co_await source.Ask(source.any_broker(), request, 0, 3));
    auto& added = found.emplace_back();
    added.key = name;
    added.host = one.host;
    added.port = one.port;
    added.error_code = one.error_code;
  }
  co_return found;
}

}  // namespace

AsyncOr<SourceCoordinators> FindSourceCoordinators(MirrorScope& scope,
                                                   const SourceMetadata& metadata) {
  const std::vector<std::string> names =
      CoveringGroupNames(scope.groups.ranges().front().CommonPrefix());
  VARVE_CO_ASSIGN_OR_RETURN(const FoundCoordinators found,
                            co_await AskForCoordinators(scope.source, names));
  SourceCoordinators out;
  for (const auto& one : found) {
    if (one.error_code == kafka::ErrorCode::GROUP_AUTHORIZATION_FAILED) continue;
    if (one.error_code != kafka::ErrorCode::NONE)
      co_return MakeErrorText(Reason::SOURCE_FAILED, DescribeSourceError(one.error_code));
    const std::string address = FormatHostPort(EscapeText(one.host, 255), one.port);
    if (std::ranges::count(metadata.brokers, address) == 0)
      co_return MakeError(Reason::SOURCE_FAILED, "the source does not list the broker ", address);
    out[one.key] = address;
  }
  co_return out;
}

}  // namespace varve::server::mirror
