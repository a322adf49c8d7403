#include "server/groups/group_settings.h"

#include <re2/re2.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

using Type = GroupSettingRow::Type;

constexpr size_t kMaxSettingBytes = 64;
constexpr std::string_view kOffsetReset = "share.auto.offset.reset";
constexpr std::string_view kIsolationLevel = "share.isolation.level";

// A Kafka broker has settings that move the bounds, and varve has none. So the bounds of deliveries
// and locks are the widest that Kafka can be given, and the lower bounds of times are below its
// defaults.
constexpr GroupSettingRow kRows[] = {
    {"consumer.assignment.interval.ms", Type::kInt, "0", 0, 15'000,
     "The least time between two assignments of a group of the consumer protocol."},
    {"consumer.heartbeat.interval.ms", Type::kInt, "3000", 500, 15'000,
     "How often the members of a stable group of the consumer protocol send heartbeats."},
    {"consumer.session.timeout.ms", Type::kInt, "45000", 1'000, 60'000,
     "A member of the consumer protocol is removed after this time without a heartbeat."},
    {kDeadLetterCopies, Type::kBoolean, "false", 0, 0,
     "Whether a dead letter has the key and value of its record, or only headers that name it."},
    {kDeadLetterTopic, Type::kString, "", 0, 0,
     "The topic that gets a dead letter for each record that a share group gives up."},
    {"share.assignment.interval.ms", Type::kInt, "1000", 0, 15'000,
     "The least time between two assignments of a share group."},
    {kOffsetReset, Type::kString, "latest", 0, 0,
     "Where a share group starts a topic: latest, earliest, or by_duration:PnDTnHnMn.nS."},
    {"share.delivery.count.limit", Type::kInt, "5", 2, 25,
     "A record is archived after this many deliveries without being accepted."},
    {"share.heartbeat.interval.ms", Type::kInt, "5000", 500, 15'000,
     "How often the members of a stable share group send heartbeats."},
    {kIsolationLevel, Type::kString, "read_committed", 0, 0,
     "With read_uncommitted, a share group also gets records of open and aborted transactions."},
    {"share.partition.max.record.locks", Type::kInt, "2000", 100, kMaxShareRecordLocks,
     "How many records of a partition a share group may have in flight."},
    {"share.record.lock.duration.ms", Type::kInt, "30000", 1'000,
     kMaxShareLockDuration / kMillisecond,
     "A record is delivered again if its member has not acknowledged it within this time."},
    {"share.renew.acknowledge.enable", Type::kBoolean, "true", 0, 0,
     "Whether members may renew their locks."},
    {"share.session.timeout.ms", Type::kInt, "45000", 1'000, 60'000,
     "A member of a share group is removed after this time without a heartbeat."},
};

std::string Printable(std::string_view text) {
  return absl::CHexEscape(ToAbsl(text.substr(0, kMaxSettingBytes)));
}

absl::StatusOr<const GroupSettingRow*> FindRow(std::string_view name) {
  const auto* row = std::ranges::find(kRows, name, &GroupSettingRow::name);
  if (row != std::end(kRows)) return row;
  return MakeError(Reason::INVALID_CONFIG, "\"", Printable(name), "\" is not a group setting");
}

// An ISO 8601 duration without years and months. The digit counts rule out an overflow.
std::optional<int64_t> DurationMs(std::string_view text) {
  const RE2 form(R"((?i)P(?:(\d{1,6})D)?(?:T(?:(\d{1,8})H)?(?:(\d{1,10})M)?)"
                 R"((?:(\d{1,11})(?:[.,](\d{0,9}))?S)?)?)");
  const std::string whole(text);
  std::string parts[5];
  if (!RE2::FullMatch(whole, form, &parts[0], &parts[1], &parts[2], &parts[3], &parts[4]))
    return std::nullopt;
  if (const char last = absl::ascii_toupper(whole.back()); last == 'P' || last == 'T')
    return std::nullopt;
  parts[4].resize(3, '0');
  constexpr int64_t kUnits[] = {86'400'000, 3'600'000, 60'000, 1'000, 1};
  int64_t sum = 0;
  for (size_t i = 0; i < std::size(kUnits); ++i)
    if (int64_t count = 0; absl::SimpleAtoi(parts[i], &count)) sum += count * kUnits[i];
  return sum;
}

std::optional<ShareOffsetReset> ParseOffsetReset(std::string_view text) {
  if (text == "latest") return ShareOffsetReset{};
  if (text == "earliest") return ShareOffsetReset{ShareOffsetReset::Kind::kEarliest};
  constexpr std::string_view kPrefix = "by_duration:";
  const auto age =
      text.starts_with(kPrefix) ? DurationMs(text.substr(kPrefix.size())) : std::nullopt;
  if (!age) return std::nullopt;
  return ShareOffsetReset{ShareOffsetReset::Kind::kByDuration, *age};
}

absl::StatusOr<std::string> Canonical(const GroupSettingRow& row, const std::string& given) {
  std::string text(absl::StripAsciiWhitespace(given));
  const auto refuse = [&](const auto&... wanted) {
    return MakeError(Reason::INVALID_CONFIG, row.name, " must be ", wanted..., ", not \"",
                     Printable(given), "\"");
  };
  if (row.name == kDeadLetterTopic) {
    if (RE2::FullMatch(text, "[a-zA-Z0-9._-]{0,249}") && !text.starts_with("__")) return text;
    return refuse("the name of a topic that does not start with __");
  }
  if (given.size() > kMaxSettingBytes) return refuse("at most ", kMaxSettingBytes, " bytes");
  if (row.type == Type::kInt) {
    int64_t number = 0;
    if (absl::SimpleAtoi(text, &number) && number >= row.min && number <= row.max)
      return StrCat(number);
    return refuse("a number from ", row.min, " to ", row.max);
  }
  const size_t duration = std::min(text.find(':'), text.size());
  text = absl::AsciiStrToLower(text.substr(0, duration)) + text.substr(duration);
  if (row.name == kOffsetReset && !ParseOffsetReset(text))
    return refuse("latest, earliest, or by_duration: and a duration such as PT1H");
  if (row.name == kIsolationLevel && text != "read_committed" && text != "read_uncommitted")
    return refuse("read_committed or read_uncommitted");
  if (row.type == Type::kBoolean && text != "true" && text != "false")
    return refuse("true or false");
  return text;
}

// `name` is that of a row, and the overrides are canonical.
std::string TextOf(const GroupOverrides& overrides, std::string_view name) {
  const auto at = overrides.find(std::string(name));
  return at != overrides.end() ? at->second : std::string((*FindRow(name))->default_value);
}

int64_t NumberOf(const GroupOverrides& overrides, std::string_view name) {
  int64_t number = 0;
  return absl::SimpleAtoi(TextOf(overrides, name), &number) ? number : 0;
}

absl::StatusOr<MembershipSettings> MembershipOf(const GroupOverrides& overrides,
                                                const std::string& prefix) {
  const int64_t timeout = NumberOf(overrides, prefix + ".session.timeout.ms");
  const int64_t interval = NumberOf(overrides, prefix + ".heartbeat.interval.ms");
  if (timeout <= interval)
    return MakeError(Reason::INVALID_CONFIG, prefix, ".session.timeout.ms (", timeout,
                     ") must exceed ", prefix, ".heartbeat.interval.ms (", interval, ")");
  return MembershipSettings{timeout * kMillisecond, interval * kMillisecond,
                            NumberOf(overrides, prefix + ".assignment.interval.ms") * kMillisecond};
}

}  // namespace

std::span<const GroupSettingRow> GroupSettingRows() { return kRows; }

absl::StatusOr<GroupSettings> ParseGroupSettings(const GroupOverrides& overrides) {
  GroupSettings out;
  for (const auto& [name, value] : overrides) {
    VARVE_ASSIGN_OR_RETURN(const GroupSettingRow* row, FindRow(name));
    VARVE_ASSIGN_OR_RETURN(out.overrides[name], Canonical(*row, value));
  }
  const GroupOverrides& set = out.overrides;
  VARVE_ASSIGN_OR_RETURN(out.consumer, MembershipOf(set, "consumer"));
  VARVE_ASSIGN_OR_RETURN(out.share, MembershipOf(set, "share"));
  out.delivery = {NumberOf(set, "share.record.lock.duration.ms") * kMillisecond,
                  static_cast<uint32_t>(NumberOf(set, "share.delivery.count.limit")),
                  static_cast<uint32_t>(NumberOf(set, "share.partition.max.record.locks")),
                  TextOf(set, kIsolationLevel) == "read_committed",
                  TextOf(set, "share.renew.acknowledge.enable") == "true",
                  TextOf(set, kDeadLetterTopic),
                  TextOf(set, kDeadLetterCopies) == "true"};
  out.offset_reset = ParseOffsetReset(TextOf(set, kOffsetReset)).value_or(ShareOffsetReset{});
  return out;
}

const GroupSettings& DefaultGroupSettings() {
  static const GroupSettings* const kDefaults = new GroupSettings(*ParseGroupSettings({}));
  return *kDefaults;
}

absl::Status CheckGroupSettingsChange(const GroupSettingsChange& change) {
  for (const auto& [name, value] : change.values) {
    VARVE_ASSIGN_OR_RETURN(const GroupSettingRow* row, FindRow(name));
    if (value) VARVE_RETURN_IF_ERROR(Canonical(*row, *value).status());
  }
  return absl::OkStatus();
}

absl::StatusOr<GroupSettings> ChangedGroupSettings(GroupOverrides overrides,
                                                   const GroupSettingsChange& change) {
  VARVE_RETURN_IF_ERROR(CheckGroupSettingsChange(change));
  if (change.replaces_all) overrides.clear();
  for (const auto& [name, value] : change.values) {
    overrides.erase(name);
    if (value) overrides.emplace(name, *value);
  }
  return ParseGroupSettings(overrides);
}

}  // namespace varve::server
