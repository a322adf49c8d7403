#include "varve/topic_defaults.h"

#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client_wire/topic.pb.h"

namespace varve {
inline namespace v0 {
namespace {

template <class Reply>
std::vector<TopicSetting> DefaultsIn(const Reply& reply) {
  std::vector<TopicSetting> out;
  out.reserve(static_cast<size_t>(reply.settings_size()));
  for (const auto& setting : reply.settings())
    out.push_back({setting.name(), setting.value(), !setting.from_cluster()});
  return out;
}

TopicDefaultsPreview PreviewIn(const client::wire::AlterTopicDefaultsReply& reply) {
  TopicDefaultsPreview out{DefaultsIn(reply), {}, reply.shortened_total()};
  for (const auto& shortened : reply.shortened())
    out.shortened.push_back({shortened.topic(), shortened.effect()});
  return out;
}

client::wire::AlterTopicDefaultsRequest ChangeOfDefaults(const std::vector<TopicSetting>& set,
                                                         const std::vector<std::string>& unset) {
  client::wire::AlterTopicDefaultsRequest request;
  client::SettingsToWire(set, request.mutable_set());
  for (const std::string& name : unset) request.add_unset(name);
  return request;
}

}  // namespace

TopicDefaultsAdmin::TopicDefaultsAdmin(const Client& client)
    : core_(client::ClientAccess::CoreOf(client)) {}

Result<std::vector<TopicSetting>> TopicDefaultsAdmin::Get() {
  return client::AwaitCall<client::wire::GetTopicDefaultsReply>(
      *core_, client::CallKind::kRead, "TopicService/GetTopicDefaults",
      client::wire::GetTopicDefaultsRequest(), DefaultsIn<client::wire::GetTopicDefaultsReply>);
}

Result<std::vector<TopicSetting>> TopicDefaultsAdmin::Alter(const std::vector<TopicSetting>& set,
                                                            const std::vector<std::string>& unset) {
  return client::AwaitCall<client::wire::AlterTopicDefaultsReply>(
      *core_, client::CallKind::kWrite, "TopicService/AlterTopicDefaults",
      ChangeOfDefaults(set, unset), DefaultsIn<client::wire::AlterTopicDefaultsReply>);
}

Result<TopicDefaultsPreview> TopicDefaultsAdmin::Preview(const std::vector<TopicSetting>& set,
                                                         const std::vector<std::string>& unset) {
  client::wire::AlterTopicDefaultsRequest request = ChangeOfDefaults(set, unset);
  request.set_validate_only(true);
  return client::AwaitCall<client::wire::AlterTopicDefaultsReply>(
      *core_, client::CallKind::kRead, "TopicService/AlterTopicDefaults", request, PreviewIn);
}

}  // namespace v0
}  // namespace varve
