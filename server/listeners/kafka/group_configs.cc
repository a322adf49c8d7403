#include "server/listeners/kafka/group_configs.h"

#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/api/share_group_service.h"
#include "server/cluster/topic_setting_table.h"
#include "server/listeners/kafka/admin_apis.h"

namespace varve::server::kafka {
namespace {

TopicSettingType ConfigTypeOf(const GroupSettingRow& row) {
  if (row.type == GroupSettingRow::Type::kInt) return TopicSettingType::kInt;
  return row.type == GroupSettingRow::Type::kBoolean ? TopicSettingType::kBoolean
                                                     : TopicSettingType::kString;
}

void AddGroupConfigs(const GroupOverrides& overrides,
                     wire::DescribeConfigsResponse::DescribeConfigsResult* result) {
  for (const GroupSettingRow& row : GroupSettingRows()) {
    auto& config = result->configs.emplace_back();
    config.name = row.name;
    config.config_type = static_cast<int8_t>(ConfigTypeOf(row));
    if (const auto own = overrides.find(config.name); own != overrides.end())
      config.synonyms.push_back({config.name, own->second, kGroupConfigSource});
    config.synonyms.push_back({config.name, std::string(row.default_value), kDefaultConfigSource});
    config.value = config.synonyms.front().value;
    config.config_source = config.synonyms.front().source;
  }
}

}  // namespace

void DescribeGroupConfigs(const CallPtr& call,
                          wire::DescribeConfigsResponse::DescribeConfigsResult* result, Task done) {
  call->services().groups.share().GetSettings(
      call->Context(), {result->resource_name},
      call->Then([call, result,
                  done = std::move(done)](const absl::StatusOr<GroupSettingsReply>& reply) mutable {
        SetAdminStatus(*call, reply.status(), result);
        if (reply.ok()) AddGroupConfigs(reply->overrides, result);
        done();
      }));
}

void AlterGroupConfigs(Call& call, const ControllerCall& change,
                       absl::AnyInvocable<void(const absl::Status&)> done) {
  const v1::AlterTopicRequest& asked = change.alter_topic();
  if (!change.kafka().append().empty() || !change.kafka().subtract().empty())
    return done(MakeError(Reason::INVALID_CONFIG,
                          "no setting of a group is a list, so APPEND and SUBTRACT do not apply"));
  absl::StatusOr<GroupSettingsChange> values = GroupSettingsChangeOf(asked);
  if (!values.ok()) return done(values.status());
  values->replaces_all = change.kafka().replace_settings();
  call.services().groups.share().AlterSettings(
      call.Context(), {asked.name(), *std::move(values), asked.validate_only()},
      call.Then([done = std::move(done)](const absl::StatusOr<GroupSettingsReply>& reply) mutable {
        done(reply.status());
      }));
}

}  // namespace varve::server::kafka
