// Conversions: topic settings and their defaults for the cluster.
#include "server/listeners/grpc/convert/convert.h"

namespace varve::server {
namespace v1 = varve::v1;

absl::StatusOr<GetTopicDefaultsRequest> FromProto(const v1::GetTopicDefaultsRequest& in) {
  return GetTopicDefaultsRequest{Features(in.required_features())};
}

absl::StatusOr<AlterTopicDefaultsRequest> FromProto(const v1::AlterTopicDefaultsRequest& in) {
  AlterTopicDefaultsRequest out;
  for (const v1::TopicSetting& setting : in.set())
    out.set.push_back({setting.name(), setting.value()});
  out.unset.assign(in.unset().begin(), in.unset().end());
  out.validate_only = in.validate_only();
  out.required_features = Features(in.required_features());
  return out;
}

void ToProto(const TopicSetting& in, v1::TopicSetting* out) {
  out->set_name(in.name);
  out->set_value(in.value);
  out->set_is_default(in.is_default);
  out->set_from_cluster(in.from_cluster);
}

void ToProto(const TopicDefaultsReply& in, v1::GetTopicDefaultsReply* out) {
  for (const TopicSetting& setting : in.settings) ToProto(setting, out->add_settings());
}

void ToProto(const TopicDefaultsReply& in, v1::AlterTopicDefaultsReply* out) {
  for (const TopicSetting& setting : in.settings) ToProto(setting, out->add_settings());
  for (const ShortenedTopic& shortened : in.shortened) {
    v1::ShortenedTopic* to = out->add_shortened();
    to->set_topic(shortened.topic);
    to->set_effect(shortened.effect);
  }
  out->set_shortened_total(in.shortened_total);
}

}  // namespace varve::server
