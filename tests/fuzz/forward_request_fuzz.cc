// Any bytes as a forwarded request: refused by name, or its settings are applied and can be stored.
#include <cstdint>
#include <variant>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/api/flat_call.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/entity_values.h"
#include "server/listeners/peer/peer_codec.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;          // NOLINT(google-build-using-namespace)
  using namespace varve::server;  // NOLINT(google-build-using-namespace)
  varve::internal::v1::ForwardRequest message;
  if (!message.ParseFromArray(data, static_cast<int>(size))) return 0;
  const auto request = FromProto(message);
  absl::Status status = request.status();
  TopicEntry topic;
  if (const auto* held = request.ok() ? std::get_if<ControllerRequest>(&*request) : nullptr) {
    status = ApplySettings(*held->call, &topic.config);
    VARVE_CHECK(!held->flat || CheckFitsFlatForm(*held->call).ok());
  }
  if (!status.ok()) {
    VARVE_CHECK(ReasonOf(status) != Reason::INTERNAL, MessageOf(status));
    return 0;
  }
  const auto stored = ReadTopicValue({}, TopicChange(topic).value.value_or(""));
  VARVE_CHECK(stored.ok() && (*stored)->config == topic.config);
  // What a topic shows can be set again.
  TopicConfig again;
  for (const TopicSetting& setting : DescribeKafkaTopicConfig(topic.config))
    VARVE_CHECK(SetTopicSetting(setting.name, setting.value, &again, true).ok(), setting.name);
  return 0;
}
