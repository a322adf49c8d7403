#include "server/controller/settings_control.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/error.h"
#include "server/cluster/alike_settings.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/setting_changes.h"
#include "server/security/enforcement_plan.h"
#include "server/security/security_store.h"

namespace varve::server {
namespace {

constexpr EventKind kClusterSettingChanged{"cluster_setting_changed", EventLevel::kInfo,
                                           "a setting of the cluster was changed",
                                           EventAudience::kOperators};

Condition DifferenceCondition(const ClusterSettingRow& row, const std::string& stored,
                              const std::string& given, const std::vector<uint32_t>& nodes) {
  return {ConditionCode::kSettingDiffers, 0,
          StrCat(row.name, " is ", ShownValue(stored), " in the cluster, but ", ShownValue(given),
                 " in the configuration of ", nodes.size() == 1 ? "node " : "nodes ",
                 absl::StrJoin(nodes, ", "), "; to use that value: ", CommandToSet(row, given)),
          NodeId{}, GroupId{}};
}

// From its first super user on, a cluster checks logins, and the setting must show that.
bool HidesLogins(const ControllerParts& parts, const StoredSettings& settings) {
  const AccessRules rules = parts.fold.security().cluster_rules();
  return rules.anonymous_acls && rules.mode != AuthenticationMode::kOff &&
         settings.ValueOf(RowOf(ClusterSetting::kAuthentication)) == "off";
}

void ShowLogins(const ControllerParts& parts, StoredSettings& settings) {
  if (HidesLogins(parts, settings))
    settings.Assume(RowOf(ClusterSetting::kAuthentication), "optional");
}

// Nobody could log in to undo `required` in a cluster without users, so there it lasts only as long
// as some broker's file gives it.
void ReleaseUnusableLogins(const ControllerParts& parts, const std::set<NodeId>& members,
                           StoredSettings& settings) {
  const ClusterSettingRow& row = RowOf(ClusterSetting::kAuthentication);
  const auto requires_logins = [&row](const auto& file) {
    const auto given = file.second.find(row.name);
    return given != file.second.end() && given->second == "required";
  };
  const StoredSettings::Entry* entry = settings.Find(row);
  if (entry == nullptr || entry->by_operator || entry->value != "required" ||
      settings.files().size() < members.size() ||
      std::ranges::any_of(settings.files(), requires_logins))
    return;
  const SecurityStore& store = parts.fold.security();
  const AccessRules rules = store.cluster_rules();
  if (rules.anonymous_acls || rules.awaits_upgrade ||
      store.Read([](const SecurityData& data) { return !data.users.empty(); }))
    return;
  settings.Unset(row);
  settings.FollowFiles(members);
}

// Only the controller makes restore points and reports that they are late.
bool StopsTheBackup(const ControllerParts& parts, const UnlikeSetting& setting) {
  return setting.name == kObjectStoreSetting && !parts.host.has_archive() &&
         !parts.fold.object_store().empty();
}

absl::Status CheckLoginsMayEnd(const ControllerParts& parts, const StoredSettings& before,
                               const StoredSettings& after) {
  const ClusterSettingRow& row = RowOf(ClusterSetting::kAuthentication);
  if (before.ValueOf(row) != "required" || after.ValueOf(row) == "required")
    return absl::OkStatus();
  return parts.fold.security().Read(CheckNoUserHasDefaultLogin);
}

}  // namespace

StoredSettings FirstSettings(const ControllerParts& parts) {
  const NodeId self = parts.options.self.node;
  const bool upgraded = parts.fold.has_cluster();
  std::set<NodeId> founders = MembersIn(parts.view, self);
  if (!upgraded) founders.insert(parts.options.seeds.begin(), parts.options.seeds.end());
  StoredSettings first(std::move(founders), upgraded);
  first.NoteFile(self, parts.catalogue.settings().file());
  return first;
}

StoredSettings SettingsControl::Current() const {
  const std::shared_ptr<const StoredSettings> stored = parts_.catalogue.settings().stored();
  return stored != nullptr ? *stored : FirstSettings(parts_);
}

bool SettingsControl::IsStored(const StoredSettings& settings) const {
  const std::shared_ptr<const StoredSettings> stored = parts_.catalogue.settings().stored();
  return stored != nullptr && *stored == settings;
}

SettingsControl::Done SettingsControl::BeginChange(const StoredSettings& next, const Author* author,
                                                   Done done) {
  std::vector<Event> events;
  for (const SettingChange& change : ChangesBetween(Current(), next)) {
    Event event = author != nullptr
                      ? EventBy(*author, kClusterSettingChanged, "a request changed it")
                      : Event(kClusterSettingChanged,
                              change.row->id == ClusterSetting::kAuthentication
                                  ? "the brokers' configurations or a super user call for it"
                                  : "the brokers' configurations give it");
    event.Field("setting", change.row->name).Field("from", change.from).Field("to", change.to);
    events.push_back(std::move(event));
  }
  changing_ = true;
  return [this, alive = lifetime_.token(), events = std::move(events),
          done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired()) changing_ = false;
    if (!alive.expired() && status.ok())
      for (const Event& event : events) parts_.view.events().Emit(event);
    done(std::move(status));
  };
}

void SettingsControl::Review() {
  if (changing() || parts_.catalogue.feature_level() < kFeatureLevel13) return;
  std::shared_ptr<const StoredSettings> stored = parts_.catalogue.settings().stored();
  std::set<NodeId> members = MembersIn(parts_.view, parts_.options.self.node);
  if (stored != nullptr && stored == reviewed_ && members == reviewed_members_ &&
      !HidesLogins(parts_, *stored))
    return;
  StoredSettings next = Current();
  next.NoteFile(parts_.options.self.node, parts_.catalogue.settings().file());
  next.FollowFiles(members);
  ReleaseUnusableLogins(parts_, members, next);
  ShowLogins(parts_, next);
  if (IsStored(next)) {
    reviewed_ = std::move(stored);
    reviewed_members_ = std::move(members);
    return;
  }
  const auto ignore = [](const absl::Status&) {};  // The next review tries again.
  writer_.ProposeBeforeServing({ClusterSettingsChange(next)}, BeginChange(next, nullptr, ignore));
}

void SettingsControl::TakeReport(const internal::v1::ReportSettingsRequest& report, Done done) {
  absl::Status status = parts_.log.CheckDeciding();
  status.Update(parts_.catalogue.RequireFeatureLevel(kFeatureLevel13, "a report of settings"));
  if (!status.ok()) return done(std::move(status));
  const std::optional<BrokerInfo> broker = parts_.view.FindBroker(NodeId(report.node()));
  if (!broker || broker->directory.view() != report.directory_id())
    return done(MakeError(Reason::UNKNOWN_BROKER, "the cluster has no broker ", report.node(),
                          " with that data directory"));
  SettingTexts file;
  for (const v1::TopicSetting& setting : report.settings()) file[setting.name()] = setting.value();
  StoredSettings next = Current();
  next.NoteFile(broker->node, std::move(file));
  next.FollowFiles(MembersIn(parts_.view, parts_.options.self.node));
  if (IsStored(next)) return done(absl::OkStatus());
  writer_.ProposeAndFold({ClusterSettingsChange(next)},
                         BeginChange(next, nullptr, std::move(done)));
}

void SettingsControl::Alter(const ControllerCall& call, std::vector<EntityChange> others,
                            Done done) {
  const auto& request = call.alter_broker_settings();
  for (const v1::TopicSetting& setting : request.set_for_cluster())
    if (NeedsObjectStore(setting.name()) && !parts_.host.has_archive())
      return done(MakeError(Reason::INVALID_CONFIG, setting.name(),
                            " needs object_store.url in the configuration of every broker"));
  StoredSettings next =
      WithChanges(Current(), call, MembersIn(parts_.view, parts_.options.self.node));
  const StoredSettings::Entry* logins = next.Find(RowOf(ClusterSetting::kAuthentication));
  if (logins != nullptr && logins->by_operator && HidesLogins(parts_, next) &&
      !HidesLogins(parts_, Current()))
    return done(MakeError(Reason::INVALID_CONFIG,
                          "security.authentication cannot be off in a cluster with a super user; "
                          "set it to optional, and grant rights to the user ANONYMOUS"));
  if (absl::Status safe = CheckLoginsMayEnd(parts_, Current(), next); !safe.ok())
    return done(std::move(safe));
  if (request.validate_only()) return done(absl::OkStatus());
  ShowLogins(parts_, next);
  others.push_back(ClusterSettingsChange(next));
  const Author author = AuthorOf(call);
  writer_.ProposeAndFold(others, BeginChange(next, &author, std::move(done)));
}

void SettingsControl::AddConditions(std::vector<Condition>* out) const {
  const std::shared_ptr<const StoredSettings> stored = parts_.catalogue.settings().stored();
  if (stored == nullptr) return;
  for (const ClusterSettingRow& row : ClusterSettingRows()) {
    std::map<std::string, std::vector<uint32_t>> nodes_by_value;
    for (const auto& [node, value] : stored->DifferingFiles(row))
      nodes_by_value[value].push_back(node.value());
    for (const auto& [value, nodes] : nodes_by_value)
      out->push_back(DifferenceCondition(row, stored->ValueOf(row), value, nodes));
  }
  for (const UnlikeSetting& setting : FindUnlikeSettings(stored->files())) {
    const std::string cause = DescribeUnlikeSetting(setting);
    if (StopsTheBackup(parts_, setting)) {
      out->push_back({ConditionCode::kBackupFailing, 0,
                      "the controller has no object store, and makes no restore points: " + cause,
                      NodeId{}, GroupId{}});
    } else {
      out->push_back({ConditionCode::kSettingDiffers, 0, cause, NodeId{}, GroupId{}});
    }
  }
}

}  // namespace varve::server
