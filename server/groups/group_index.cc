#include "server/groups/group_index.h"

#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

// Type, version and namespace, and the first key after all that begin so.
constexpr std::string_view kIndexPrefix = "\7\1\7default";
constexpr char kIndexEnd[] = "\7\2";
constexpr size_t kIndexRowsAtOnce = 64;

std::optional<ConsumerGroupId> ReadIndexValue(storage::AppliedState& stored,
                                              std::string_view value) {
  if (value.size() == sizeof(uint64_t)) return ConsumerGroupId(LoadBig<uint64_t>(value.data()));
  stored.Check(MakeError(Reason::DATA_LOSS, "an id in the index of group names has ", value.size(),
                         " bytes"));
  return std::nullopt;
}

}  // namespace

std::string GroupIndexKey(const std::string& name) { return std::string(kIndexPrefix) + name; }

std::string GroupIndexValue(ConsumerGroupId id) {
  std::string value;
  AppendBig(&value, id.value());
  return value;
}

std::optional<ConsumerGroupId> FindIndexedGroup(storage::AppliedState& stored,
                                                const std::string& name) {
  const std::optional<std::string> value = stored.Get(GroupIndexKey(name));
  return value ? ReadIndexValue(stored, *value) : std::nullopt;
}

void ForEachIndexedGroup(storage::AppliedState& stored, const std::string& after,
                         absl::FunctionRef<bool(const std::string&, ConsumerGroupId)> visit) {
  for (std::string last = after;;) {
    std::vector<std::pair<std::string, ConsumerGroupId>> rows;
    stored.Scan(GroupIndexKey(last) + '\0', kIndexEnd,
                [&](std::string_view key, std::string_view value) {
                  const auto id =
                      key.starts_with(kIndexPrefix) ? ReadIndexValue(stored, value) : std::nullopt;
                  if (id) rows.emplace_back(key.substr(kIndexPrefix.size()), *id);
                  return id.has_value() && rows.size() < kIndexRowsAtOnce;
                });
    for (const auto& [name, id] : rows)
      if (!visit(name, id)) return;
    if (rows.size() < kIndexRowsAtOnce) return;
    last = rows.back().first;
  }
}

std::optional<Group> ReadStoredGroup(storage::AppliedState& stored, ConsumerGroupId id,
                                     std::string* name) {
  Group group;
  group.id = id;
  const auto value = stored.Get(EncodeGroupKey({GroupEntity::kGroup, id, {}, {}}));
  if (!stored.Check(ReadGroupValue(value.value_or(""), name, &group))) return std::nullopt;
  return group;
}

}  // namespace varve::server
