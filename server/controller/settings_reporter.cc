#include "server/controller/settings_reporter.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/cluster/alike_settings.h"
#include "server/cluster/setting_changes.h"
#include "server/controller/controller_client.h"

namespace varve::server {
namespace {

constexpr EventKind kSettingDiffersHere{
    "setting_differs", EventLevel::kWarn,
    "this broker's configuration differs from the cluster's setting", EventAudience::kOperators};

constexpr Nanos kSettingsReportTimeout = 10 * kSecond;
constexpr Nanos kSettingsReportRetry = 250 * kMillisecond;

}  // namespace

SettingsReporter::SettingsReporter(SettingsReporterParts parts) : parts_(parts) {
  // The listener runs while the metadata is being applied, when nothing may be proposed.
  const auto review_soon = [&home = parts_.home, review = lifetime_.Guard([this] { Review(); })] {
    home.Post(review);
  };
  subscription_ = parts_.settings.Subscribe(review_soon);
  review_soon();
}

void SettingsReporter::Review() {
  const std::shared_ptr<const StoredSettings> stored = parts_.settings.stored();
  if (stored == nullptr) return;
  const SettingTexts file = parts_.settings.file();
  const auto known = stored->files().find(parts_.self);
  if (known != stored->files().end() && known->second == file) return AnnounceDifferences(*stored);
  if (!std::exchange(reporting_, true)) Report(file);
}

void SettingsReporter::Report(const SettingTexts& file) {
  ControllerCall call;
  auto& report = *call.mutable_report_settings();
  report.set_node(parts_.self.value());
  report.set_directory_id(std::string(parts_.directory.view()));
  for (const auto& [name, value] : file) AddSetting(name, value, report.mutable_settings());
  const auto review_later = [this](const absl::StatusOr<TopicRef>& /*reply*/) {
    parts_.home.RunAt(parts_.clock.Now() + kSettingsReportRetry, lifetime_.Guard([this] {
      reporting_ = false;
      Review();
    }));
  };
  parts_.controller.Submit(std::move(call), parts_.clock.Now() + kSettingsReportTimeout,
                           lifetime_.Guard(review_later));
}

void SettingsReporter::AnnounceDifferences(const StoredSettings& stored) {
  const SettingTexts before = std::exchange(announced_, {});
  for (const ClusterSettingRow& row : ClusterSettingRows()) {
    const auto differing = stored.DifferingFiles(row);
    const auto given = differing.find(parts_.self);
    if (given == differing.end()) continue;
    const std::string value = stored.ValueOf(row);
    announced_.emplace(row.name, value);
    if (const auto at = before.find(row.name); at != before.end() && at->second == value) continue;
    const bool stricter = !IsSameValue(row, parts_.settings.Text(row.id), value);
    parts_.events.Emit(
        Event(kSettingDiffersHere,
              StrCat(stricter ? "the stricter value acts on this broker only"
                              : "the cluster's value acts",
                     "; remove the setting here, or run '", CommandToSet(row, given->second), "'"))
            .Broker(parts_.self)
            .Field("setting", row.name)
            .Field("in_cluster", value)
            .Field("in_configuration", given->second));
  }
  for (const UnlikeSetting& setting : FindUnlikeSettings(stored.files())) {
    const auto own = std::ranges::find_if(setting.values, [this](const auto& value) {
      return std::ranges::count(value.nodes, parts_.self) > 0;
    });
    if (own == setting.values.begin()) continue;
    const std::string& usual = setting.values.front().text;
    announced_.emplace(setting.name, usual);
    if (const auto at = before.find(setting.name); at != before.end() && at->second == usual)
      continue;
    parts_.events.Emit(Event(kSettingDiffersHere, DescribeUnlikeSetting(setting))
                           .Broker(parts_.self)
                           .Field("setting", setting.name)
                           .Field("in_cluster", usual)
                           .Field("in_configuration", own->text));
  }
}

}  // namespace varve::server
