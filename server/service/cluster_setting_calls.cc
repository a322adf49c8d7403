// The operations on the broker settings that hold for the cluster.
#include <memory>
#include <utility>

#include "common/base/advice.h"
#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/setting_changes.h"
#include "server/config/settings.h"
#include "server/service/admin_handlers.h"
#include "server/service/change_details.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

// While nothing is stored, this broker's file decides.
StoredSettings SettingsKnownHere(const LocalServiceParts& parts) {
  const ClusterSettings& settings = parts.catalogue.settings();
  if (const std::shared_ptr<const StoredSettings> stored = settings.stored()) return *stored;
  StoredSettings own({parts.self}, /*upgraded=*/false);
  own.NoteFile(parts.self, settings.file());
  return own;
}

template <class Answer>
Answer ReplyWithClusterSettings(const StoredSettings& settings) {
  Answer reply;
  for (const ClusterSettingRow& row : ClusterSettingRows()) {
    const StoredSettings::Entry* entry = settings.Find(row);
    const Setting& setting = *FindSetting(row.name);
    v1::ClusterSetting& out = *reply.add_settings();
    out.set_name(std::string(row.name));
    out.set_value(settings.ValueOf(row));
    out.set_source(entry == nullptr     ? v1::ClusterSetting::SOURCE_DEFAULT
                   : entry->by_operator ? v1::ClusterSetting::SOURCE_OPERATOR
                                        : v1::ClusterSetting::SOURCE_FILES);
    out.set_default_value(std::string(setting.initial));
    out.set_description(std::string(setting.description));
    out.set_allowed(DescribeAllowed(setting));
    for (const auto& [node, value] : settings.DifferingFiles(row)) {
      v1::ClusterSetting::FileValue& file = *out.add_differing();
      file.set_node(node.value());
      file.set_value(value);
    }
  }
  return reply;
}

void GetClusterSettings(const LocalServiceParts& parts, const RequestContext& /*context*/,
                        const v1::GetClusterSettingsRequest& /*request*/,
                        const PendingRef<v1::GetClusterSettingsReply>& pending) {
  auto reply = ReplyWithClusterSettings<v1::GetClusterSettingsReply>(SettingsKnownHere(parts));
  reply.set_stored(parts.catalogue.settings().stored() != nullptr);
  pending->AnswerLater(std::move(reply));
}

ControllerCall ClusterSettingsCall(const v1::AlterClusterSettingsRequest& request) {
  ControllerCall call;
  auto& out = *call.mutable_alter_broker_settings();
  out.set_validate_only(request.validate_only());
  for (const auto& setting : request.set())
    AddSetting(setting.name(), setting.value(), out.mutable_set_for_cluster());
  *out.mutable_unset_for_cluster() = request.unset();
  return call;
}

// These settings decide who gets in, and which stores the brokers read with their credentials.
bool ChangesAccess(const v1::AlterClusterSettingsRequest& request) {
  const auto is_about_access = [](const std::string& name) {
    const ClusterSettingRow* row = FindClusterSetting(name);
    return row != nullptr && (row->guards_logins || row->id == ClusterSetting::kRestoreSources);
  };
  return std::ranges::any_of(request.unset(), is_about_access) ||
         std::ranges::any_of(request.set(), is_about_access,
                             &v1::AlterClusterSettingsRequest::Value::name);
}

// A caller who has logged in proves that somebody can still administer the cluster afterwards.
absl::Status CheckNoLockOut(const RequestContext& context, const StoredSettings& before,
                            const StoredSettings& after) {
  const ClusterSettingRow& row = RowOf(ClusterSetting::kAuthentication);
  if (context.identity.method != LoginMethod::kAnonymous || before.ValueOf(row) == "required" ||
      after.ValueOf(row) != "required")
    return absl::OkStatus();
  return WithAdvice(MakeError(Reason::INVALID_CONFIG, "security.authentication=required would ",
                              "lock out this client, which has not logged in"),
                    "Create a super user, and repeat the command as that user; see "
                    "docs/operations/security.md.");
}

// As the controller does when the setting is handed back in a cluster that has users.
void KeepLoginsOn(const StoredSettings& before, StoredSettings& after) {
  const ClusterSettingRow& row = RowOf(ClusterSetting::kAuthentication);
  const StoredSettings::Entry* entry = after.Find(row);
  if (before.ValueOf(row) != "off" && after.ValueOf(row) == "off" &&
      (entry == nullptr || !entry->by_operator))
    after.Assume(row, "optional");
}

absl::Status CheckSettingsRequest(const LocalServiceParts& parts, const RequestContext& context,
                                  const v1::AlterClusterSettingsRequest& request,
                                  const ControllerCall& call) {
  if (ChangesAccess(request))
    VARVE_RETURN_IF_ERROR(parts.gate.Authorize(context, Operation::kAlter, kClusterResource));
  if (!ChangesClusterSettings(call))
    return MakeError(Reason::INVALID_REQUEST, "the request names no setting");
  VARVE_RETURN_IF_ERROR(CheckClusterSettings(call));
  return parts.catalogue.RequireFeatureLevel(kFeatureLevel13, "changing the cluster's settings");
}

v1::AlterClusterSettingsReply DescribeSettingChanges(const StoredSettings& before,
                                                     const StoredSettings& after) {
  auto reply = ReplyWithClusterSettings<v1::AlterClusterSettingsReply>(after);
  for (const SettingChange& change : ChangesBetween(before, after)) {
    v1::ClusterSettingChange& out = *reply.add_changes();
    out.set_name(std::string(change.row->name));
    out.set_old_value(change.from);
    out.set_new_value(change.to);
    if (IsRiskyChange(*change.row, change.from, change.to))
      out.set_risk(std::string(change.row->risk));
  }
  return reply;
}

void AlterClusterSettings(const LocalServiceParts& parts, const RequestContext& context,
                          const v1::AlterClusterSettingsRequest& request,
                          const PendingRef<v1::AlterClusterSettingsReply>& pending) {
  const ControllerCall call = ClusterSettingsCall(request);
  if (absl::Status valid = CheckSettingsRequest(parts, context, request, call); !valid.ok())
    return pending->AnswerLater(std::move(valid));
  const bool has_users = !IsExemptFromAcls(parts.gate.security(), context.identity);
  const auto changed = [&parts, call, has_users](const StoredSettings& settings) {
    StoredSettings next = WithChanges(settings, call, MembersIn(parts.view, parts.self));
    if (has_users) KeepLoginsOn(settings, next);
    return next;
  };
  const StoredSettings before = SettingsKnownHere(parts);
  if (absl::Status safe = CheckNoLockOut(context, before, changed(before)); !safe.ok())
    return pending->AnswerLater(std::move(safe));
  RequestContext forwarding = context;
  forwarding.forward = true;
  // When the controller has answered, this broker has caught up with it, so a preview is current.
  AskController(parts, forwarding, call,
                [&parts, pending, before, changed,
                 preview = request.validate_only()](const absl::StatusOr<TopicRef>& done) {
                  if (!done.ok()) return pending->Answer(done.status());
                  const StoredSettings now = SettingsKnownHere(parts);
                  pending->Answer(DescribeSettingChanges(preview ? now : before, changed(now)));
                });
}

AdminRequest DescribeSettingsRequest(const v1::AlterClusterSettingsRequest& request) {
  return {request, {}, AuditedSettings("set", request.set()) + AuditedUnsets(request.unset())};
}

}  // namespace

void AddClusterSettingCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kGetClusterSettings, GetClusterSettings, kOfCluster);
  handlers.Add(Rpc::kAlterClusterSettings, AlterClusterSettings, DescribeSettingsRequest);
}

}  // namespace varve::server
