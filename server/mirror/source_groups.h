// Reads the groups of a mirror's source.
#ifndef VARVE_SERVER_MIRROR_SOURCE_GROUPS_H_
#define VARVE_SERVER_MIRROR_SOURCE_GROUPS_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// What an offset takes besides its names and its metadata.
inline constexpr size_t kSourceOffsetOverhead = 128;

struct GroupOffset {
  Offset offset;
  std::string metadata;
};
using GroupOffsets = std::map<PartitionName, GroupOffset>;

struct SourceGroup {
  bool has_members = false;
  GroupOffsets offsets;
  bool share = false;
  // The effective settings of a share group. An absent value is the default here.
  std::map<std::string, std::optional<std::string>> settings = {};
};
using SourceGroups = std::map<std::string, SourceGroup>;

struct ListedGroup {
  std::string name;
  std::string broker;
  std::string protocol_type;
  std::string state;  // empty if the source does not list it
};
using ListedGroups = std::vector<ListedGroup>;
// The selected groups. A broker that fails adds a problem.
Async<ListedGroups> ListSourceGroups(MirrorScope& scope, const SourceMetadata& metadata,
                                     Problems* problems);

// The selected groups that have offsets for `topics`. With `require_stable`, an offset that an open
// transaction may change is a problem. A broker or group that fails leaves the others in the
// result.
Async<SourceGroups> ReadSourceGroups(MirrorScope& scope, const SourceMetadata& metadata,
                                     const std::set<std::string>& topics, bool require_stable,
                                     Problems* problems);

Problem OffsetProblem(const std::string& group, std::string_view what, bool blocking = true);
Problem ShareAdvice(const std::string& group, std::string_view what, std::string topic = {});

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_GROUPS_H_
