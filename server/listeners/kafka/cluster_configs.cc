#include "server/listeners/kafka/cluster_configs.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/units.h"
#include "server/api/controller_call.h"
#include "server/cluster/stored_settings.h"
#include "server/cluster/topic_settings.h"
#include "server/listeners/kafka/admin_apis.h"

namespace varve::server::kafka {
namespace {

bool IsSetByOperator(const StoredSettings* stored, const ClusterSettingRow& row) {
  const StoredSettings::Entry* entry = stored == nullptr ? nullptr : stored->Find(row);
  return entry != nullptr && entry->by_operator;
}

TopicSettingType KafkaTypeOf(const ClusterSettingRow& row) {
  if (row.id == ClusterSetting::kAutoCreateTopics) return TopicSettingType::kBoolean;
  // These two may exceed Kafka's 32 bits.
  const bool is_long = row.id == ClusterSetting::kProducerIdExpiration ||
                       row.id == ClusterSetting::kTransactionalIdExpiration;
  return is_long ? TopicSettingType::kLong : TopicSettingType::kInt;
}

absl::StatusOr<std::string> FromKafkaUnits(const ClusterSettingRow& row, const std::string& text) {
  if (row.kafka_unit == 1) return text;
  int64_t number = 0;
  if (!absl::SimpleAtoi(text, &number) || number < 0 || number > INT64_MAX / row.kafka_unit)
    return MakeError(Reason::INVALID_CONFIG, row.kafka_name, " cannot be ", QuotedSetting(text));
  return units::FormatDuration(number * row.kafka_unit);
}

}  // namespace

void DescribeClusterConfigs(
    const ClusterSettings& settings, bool only_dynamic,
    std::vector<wire::DescribeConfigsResponse::DescribeConfigsResourceResult>* out) {
  const std::shared_ptr<const StoredSettings> stored = settings.stored();
  for (const ClusterSettingRow& row : ClusterSettingRows()) {
    const bool dynamic = IsSetByOperator(stored.get(), row);
    if (row.kafka_name.empty() || (only_dynamic && !dynamic)) continue;
    const TopicSettingType type = KafkaTypeOf(row);
    auto& config = out->emplace_back();
    config.name = row.kafka_name;
    config.value = type == TopicSettingType::kBoolean
                       ? StrCat(settings.Flag(row.id))
                       : StrCat(settings.Number(row.id) / row.kafka_unit);
    config.read_only = stored == nullptr;
    config.config_source = dynamic ? kClusterConfigSource : kStaticBrokerConfigSource;
    config.config_type = static_cast<int8_t>(type);
    config.synonyms.push_back({config.name, config.value, config.config_source});
  }
}

absl::Status TranslateClusterConfigs(const ClusterSettings& settings, bool replace,
                                     ControllerCall* call) {
  auto& request = *call->mutable_alter_broker_settings();
  const auto asked = request;
  // CheckBrokerSettings refuses these names for a single broker.
  if (request.node() != 0) return absl::OkStatus();
  request.clear_set();
  request.clear_unset();
  for (const v1::TopicSetting& setting : asked.set()) {
    if (const ClusterSettingRow* row = FindClusterSettingOfKafka(setting.name())) {
      VARVE_ASSIGN_OR_RETURN(const std::string value, FromKafkaUnits(*row, setting.value()));
      AddSetting(row->name, value, request.mutable_set_for_cluster());
    } else {
      *request.add_set() = setting;
    }
  }
  for (const std::string& name : asked.unset()) {
    if (const ClusterSettingRow* row = FindClusterSettingOfKafka(name)) {
      request.add_unset_for_cluster(std::string(row->name));
    } else {
      request.add_unset(name);
    }
  }
  const std::shared_ptr<const StoredSettings> stored = settings.stored();
  for (const ClusterSettingRow& row : ClusterSettingRows())
    if (replace && !row.kafka_name.empty() && IsSetByOperator(stored.get(), row) &&
        std::ranges::count(asked.set(), row.kafka_name, &v1::TopicSetting::name) == 0)
      request.add_unset_for_cluster(std::string(row.name));
  return absl::OkStatus();
}

}  // namespace varve::server::kafka
