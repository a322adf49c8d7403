#include "server/object_storage/backup/restore/restore_requests.h"

#include "common/base/error.h"
#include "server/cluster/new_history.h"
#include "varve/v1/backup.pb.h"

namespace varve::server {
namespace {

constexpr size_t kMostSourceBytes = 1024;
constexpr size_t kMostSettingBytes = 64 << 10;
constexpr int kMostRestoreSettings = 100;

RequestScope ScopeOfSource(const v1::RestoreSource& source) {
  return {.texts = {{"the store's URL", source.store_url(), kMostSourceBytes},
                    {"the generation", source.generation(), kMostSourceBytes},
                    {"the branch", source.branch(), kMostSourceBytes}}};
}

}  // namespace

RequestScope ScopeOf(const v1::RestoreTopicRequest& request) {
  RequestScope scope = ScopeOfSource(request.source());
  scope.AddTopic(request.topic()).AddTopic(request.new_name());
  for (const auto& setting : request.settings()) {
    scope.texts.push_back({"the name of a setting", setting.name(), kMostSourceBytes});
    scope.texts.push_back({"the value of a setting", setting.value(), kMostSettingBytes});
  }
  return scope;
}

RequestScope ScopeOf(const v1::RestoreQueueRequest& request) {
  RequestScope scope = ScopeOfSource(request.source());
  scope.AddQueue(request.queue()).AddQueue(request.new_name());
  scope.texts.push_back({"the virtual host", request.virtual_host(), kMostSourceBytes});
  return scope;
}

state::v1::BackupCall TopicRestoreCall(const v1::RestoreTopicRequest& request) {
  state::v1::BackupCall call;
  call.set_kind(state::v1::BackupCall::KIND_RESTORE_TOPIC);
  call.set_point_ms(request.time_ms());
  call.set_topic(request.topic());
  call.set_accept_loss(request.accept_loss());
  call.set_new_name(request.new_name().empty() ? request.topic() : request.new_name());
  state::v1::TopicRestoreOptions& options = *call.mutable_restore();
  options.set_store_url(request.source().store_url());
  options.set_generation(request.source().generation());
  options.set_branch(request.source().branch());
  for (const auto& setting : request.settings()) {
    options.add_setting_names(setting.name());
    options.add_setting_values(setting.value());
  }
  if (request.offsets() != v1::RestoreTopicRequest::OFFSETS_UNSPECIFIED)
    options.set_offsets(request.offsets() == v1::RestoreTopicRequest::OFFSETS_RESTORE);
  options.set_offset_gap(request.offset_gap());
  return call;
}

absl::Status CheckTopicRestore(const v1::RestoreTopicRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckTopicName(request.topic()));
  const bool keeps_name = request.new_name().empty() || request.new_name() == request.topic();
  if (!keeps_name) VARVE_RETURN_IF_ERROR(CheckTopicName(request.new_name()));
  if (request.settings_size() > kMostRestoreSettings)
    return MakeError(Reason::INVALID_CONFIG, "a restore takes at most ", kMostRestoreSettings,
                     " settings");
  // No consumer has a position under a new name.
  if (keeps_name && !request.has_offset_gap()) return OffsetGapNotChosen("the restore of a topic");
  return CheckOffsetGap(request.offset_gap());
}

RestoreSource SourceOf(const state::v1::BackupCall& call) {
  return {call.restore().store_url(), call.restore().generation(), call.restore().branch()};
}

}  // namespace varve::server
