#include "varve/topic_defaults.h"

#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client_wire/topic.pb.h"

namespace varve {
inline namespace v0 {
namespace {

template <class T, class Reply, class Request>
Result<T> AskForDefaults(client::ClientCore& core, client::CallKind kind, const char* method,
                         const Request& request, T (*read)(const Reply&)) {
  return client::Await<Result<T>>(core, core.options().request_timeout, [&](auto done) {
    client::Ask<Reply>(core, kind, std::string("/varve.v1.TopicService/") + method, request,
                       std::function<void(Result<T>)>(std::move(done)), read);
  });
}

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
  for (const TopicSetting& setting : set) {
    auto* added = request.add_set();
    added->set_name(setting.name);
    added->set_value(setting.value);
  }
  for (const std::string& name : unset) request.add_unset(name);
  return request;
}

}  // namespace

TopicDefaultsAdmin::TopicDefaultsAdmin(const Client& client)
    : core_(client::ClientAccess::CoreOf(client)) {}

Result<std::vector<TopicSetting>> TopicDefaultsAdmin::Get() {
  return AskForDefaults(*core_, client::CallKind::kRead, "GetTopicDefaults",
                        client::wire::GetTopicDefaultsRequest(),
                        DefaultsIn<client::wire::GetTopicDefaultsReply>);
}

Result<std::vector<TopicSetting>> TopicDefaultsAdmin::Alter(const std::vector<TopicSetting>& set,
                                                            const std::vector<std::string>& unset) {
  return AskForDefaults(*core_, client::CallKind::kWrite, "AlterTopicDefaults",
                        ChangeOfDefaults(set, unset),
                        DefaultsIn<client::wire::AlterTopicDefaultsReply>);
}

Result<TopicDefaultsPreview> TopicDefaultsAdmin::Preview(const std::vector<TopicSetting>& set,
                                                         const std::vector<std::string>& unset) {
  client::wire::AlterTopicDefaultsRequest request = ChangeOfDefaults(set, unset);
  request.set_validate_only(true);
  return AskForDefaults(*core_, client::CallKind::kRead, "AlterTopicDefaults", request, PreviewIn);
}

}  // namespace v0
}  // namespace varve
