#include "common/base/condition.h"

#include <array>

namespace varve {
namespace {

using enum Severity;

constexpr auto kConditions = std::to_array<ConditionInfo>({
#define VARVE_CONDITION(code, name, severity, meaning, advice) \
  {ConditionCode::code, name, severity, meaning, advice},
#include "common/base/condition_table.inc"
#undef VARVE_CONDITION
});

// The compiler warns here of a code that has no row.
constexpr bool HasRow(ConditionCode code) {
  switch (code) {
#define VARVE_CONDITION(code, ...) case ConditionCode::code:
#include "common/base/condition_table.inc"
#undef VARVE_CONDITION
    return true;
  }
  return false;
}

constexpr bool RowsFollowTheEnum() {
  for (size_t i = 0; i < kConditions.size(); ++i)
    if (static_cast<size_t>(kConditions[i].code) != i || !HasRow(kConditions[i].code)) return false;
  return true;
}
static_assert(RowsFollowTheEnum(), "condition_table.inc must have the order of ConditionCode");

}  // namespace

const ConditionInfo& InfoOf(ConditionCode code) { return kConditions[static_cast<size_t>(code)]; }
std::span<const ConditionInfo> AllConditions() { return kConditions; }

std::optional<ConditionCode> ConditionNamed(std::string_view name) {
  for (const ConditionInfo& info : kConditions)
    if (info.name == name) return info.code;
  return std::nullopt;
}

std::string_view NameOf(Severity severity) {
  if (severity == kNote) return "note";
  return severity == kCritical ? "critical" : "warning";
}

}  // namespace varve
