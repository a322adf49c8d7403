#include "server/groups/share_values.h"

#include <utility>

#include "common/base/error.h"
#include "varve/state/v1/share_group.pb.h"

namespace varve::server {
namespace {

namespace pb = varve::state::v1;

constexpr int kNumbersPerRange = 3;
constexpr uint64_t kStates = 8;
// Sums of offsets and distances below it do not overflow.
constexpr uint64_t kOffsetBound = uint64_t{1} << 61;

}  // namespace

void WriteShareProgress(const ShareProgress& progress, pb::ShareProgressValue* out) {
  out->set_start_offset(progress.start.value());
  Offset next = progress.start;
  for (const StoredShareRange& range : progress.ranges) {
    out->add_ranges(static_cast<uint64_t>(range.first - next));
    out->add_ranges(static_cast<uint64_t>(range.last - range.first));
    out->add_ranges(range.delivery_count * kStates + static_cast<uint64_t>(range.state));
    next = range.last + 1;
  }
}

std::optional<ShareProgress> ReadShareProgress(const pb::ShareProgressValue& in) {
  const auto count = static_cast<size_t>(in.ranges_size() / kNumbersPerRange);
  if (in.start_offset() < -1 || in.ranges_size() % kNumbersPerRange != 0 || count > kMaxShareRanges)
    return std::nullopt;
  ShareProgress out{Offset(in.start_offset())};
  out.ranges.reserve(count);
  auto next = static_cast<uint64_t>(in.start_offset());
  for (int i = 0; i < in.ranges_size(); i += kNumbersPerRange) {
    const uint64_t distance = in.ranges(i);
    const uint64_t more = in.ranges(i + 1);
    const uint64_t deliveries = in.ranges(i + 2) / kStates;
    const auto state = static_cast<StoredRecordState>(in.ranges(i + 2) % kStates);
    if ((next | distance | more) >= kOffsetBound || deliveries > UINT16_MAX ||
        (state != StoredRecordState::kAvailable &&
         (state < StoredRecordState::kAcknowledged || state > StoredRecordState::kRejected)))
      return std::nullopt;
    const Offset first(static_cast<int64_t>(next + distance));
    out.ranges.push_back(
        {first, first + static_cast<int64_t>(more), state, static_cast<uint16_t>(deliveries)});
    next += distance + more + 1;
  }
  return out;
}

std::string WindowValue(const StoredWindow& window) {
  pb::ShareWindowValue value;
  WriteShareProgress(window.progress, value.mutable_progress());
  value.set_state_epoch(window.state_epoch);
  value.set_sequence(window.sequence);
  value.set_leader_epoch(window.leader_epoch.value());
  value.set_written_in(window.written_in.value());
  value.set_written_ms(window.written.value());
  value.set_metadata_index(window.metadata_index.value());
  return value.SerializeAsString();
}

absl::StatusOr<StoredWindow> ReadWindowValue(std::string_view value) {
  pb::ShareWindowValue in;
  std::optional<ShareProgress> progress;
  if (in.ParseFromArray(value.data(), static_cast<int>(value.size())) && in.has_progress())
    progress = ReadShareProgress(in.progress());
  if (!progress)
    return MakeError(Reason::DATA_LOSS, "the value of a share window does not parse (",
                     value.size(), " bytes)");
  return StoredWindow{*std::move(progress),      in.state_epoch(),      in.sequence(),
                      Term(in.leader_epoch()),   Term(in.written_in()), WallTime(in.written_ms()),
                      Index(in.metadata_index())};
}

std::string SettingsValue(const GroupOverrides& overrides) {
  pb::GroupSettingsValue value;
  for (const auto& [name, text] : overrides) {
    pb::GroupSettingValue* setting = value.add_settings();
    setting->set_name(name);
    setting->set_value(text);
  }
  return value.SerializeAsString();
}

absl::StatusOr<GroupSettings> ReadSettingsValue(std::string_view value) {
  pb::GroupSettingsValue in;
  if (!in.ParseFromArray(value.data(), static_cast<int>(value.size())))
    return MakeError(Reason::DATA_LOSS, "the settings of a group do not parse (", value.size(),
                     " bytes)");
  GroupOverrides overrides;
  for (const pb::GroupSettingValue& setting : in.settings())
    overrides[setting.name()] = setting.value();
  absl::StatusOr<GroupSettings> settings = ParseGroupSettings(overrides);
  if (settings.ok()) return settings;
  return MakeError(Reason::UNSUPPORTED_FEATURE,
                   "a group has a setting of a newer version: ", MessageOf(settings.status()));
}

}  // namespace varve::server
