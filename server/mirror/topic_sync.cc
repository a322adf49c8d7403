#include "server/mirror/topic_sync.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/text.h"
#include "server/api/broker_service.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/entity_key.h"
#include "server/kafka_protocol/partition_counts.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/mirror/partition_copy.h"

namespace varve::server::mirror {
namespace {

// A topic has about 40 settings, and the decoder limits a response's elements.
constexpr size_t kTopicsPerConfigRequest = 200;
constexpr int8_t kTopicResource = 2;
constexpr int8_t kSetOnTopic = 1;

using DescribedTopic = kafka::wire::DescribeConfigsResponse::DescribeConfigsResult;

// These describe the source's brokers and object store, not the records.
bool IsLocalDecision(std::string_view name) {
  return name.starts_with("remote.") || name.starts_with("local.retention.") ||
         name.ends_with(".throttled.replicas");
}

// Kafka's empty cleanup.policy, and Redpanda's "none", turn retention and compaction off.
bool KeepsEverything(const DescribedTopic& described) {
  const auto policy = std::ranges::find_if(
      described.configs, [](const auto& config) { return config.name == "cleanup.policy"; });
  if (policy == described.configs.end() || !policy->value) return false;
  const std::string_view value = ToStd(absl::StripAsciiWhitespace(*policy->value));
  return value.empty() || value == "none";
}

// The value that has the same effect here. Redpanda shows a setting that is turned off as -1.
std::string LocalValue(const std::string& name, const std::string& value, bool keeps_everything) {
  if (keeps_everything && name == "cleanup.policy") return "delete";
  if (keeps_everything && (name == "retention.ms" || name == "retention.bytes")) return "-1";
  if (value == "-1" && name == "delete.retention.ms") return StrCat(kLongestSettingMs);
  if (value == "-1" && name == "min.cleanable.dirty.ratio") return "0";
  if (value == "none" && name == "compression.type") return "uncompressed";
  return value;
}

Problem TopicWarning(const std::string& topic, std::string message) {
  return Warning(kTopicRefused, std::move(message), topic);
}

absl::StatusOr<std::vector<uint32_t>> EarlierCountsIn(const DescribedTopic& described,
                                                      uint32_t present) {
  std::vector<uint32_t> counts;
  // Another system may refuse a name that it does not know.
  if (described.error_code == kafka::ErrorCode::INVALID_CONFIG ||
      described.error_code == kafka::ErrorCode::INVALID_REQUEST)
    return counts;
  if (described.error_code != kafka::ErrorCode::NONE)
    return MakeError(Reason::SOURCE_FAILED, "its earlier partition counts cannot be read: ",
                     DescribeSourceError(described.error_code));
  for (const auto& config : described.configs) {
    if (config.name != kafka::kEarlierPartitionCounts || !config.value) continue;
    for (const auto item : absl::StrSplit(*config.value, ','))
      if (uint32_t count = 0; absl::SimpleAtoi(item, &count) && count < present &&
                              count > (counts.empty() ? 0 : counts.back()))
        counts.push_back(count);
  }
  return counts;
}

// The partition counts that a topic has had, ascending, and last its present one. Only a source
// that is varve tells the earlier ones.
AsyncOr<std::vector<uint32_t>> SourcePartitionCounts(SourceClient& source, std::string name,
                                                     uint32_t present) {
  std::vector<uint32_t> counts;
  if (present > 1 && source.NewestVersion(kafka::wire::DescribeConfigsRequest::kApi) >= 0) {
    kafka::wire::DescribeConfigsRequest request;
    request.resources.push_back({kTopicResource, name});
    request.resources.back().configuration_keys.emplace(1, kafka::kEarlierPartitionCounts);
    VARVE_CO_ASSIGN_OR_RETURN(const auto response,
                              co_await source.Ask(source.any_broker(), request, 1, 4));
    for (const DescribedTopic& described : response.results) {
      VARVE_CO_ASSIGN_OR_RETURN(counts, EarlierCountsIn(described, present));
    }
  }
  counts.push_back(present);
  co_return counts;
}

class TopicFollower {
 public:
  TopicFollower(MirrorScope& scope, bool dry_run, Problems* problems)
      : scope_(scope), local_(scope.local), dry_run_(dry_run), problems_(problems) {}

  Async<absl::Status> Follow(const SourceTopic& source, const DescribedTopic& described) {
    if (described.error_code != kafka::ErrorCode::NONE)
      co_return MakeError(Reason::SOURCE_FAILED, "its settings cannot be read: ",
                          DescribeSourceError(described.error_code));
    const TopicRef topic = local_.catalogue().Find(described.resource_name);
    if (topic == nullptr) co_return co_await Create(source, described);
    if (!topic->mirrored || !scope_.Owns(*topic)) co_return absl::OkStatus();
    if (source.partitions.size() > topic->partitions.size()) {
      VARVE_CO_RETURN_IF_ERROR(
          co_await Grow(topic, static_cast<uint32_t>(source.partitions.size())));
    }
    ControllerCall call;
    call.mutable_kafka()->set_kafka_ranges(true);
    pb::AlterTopicRequest& alter = *call.mutable_alter_topic();
    alter.set_name(topic->name);
    alter.set_id(std::string(topic->id.view()));
    *alter.mutable_set() = Settings(
        described, std::max(topic->replication_factor, topic->promised_replication_factor));
    // The source lists this one only while it is set.
    constexpr char kSegmentOverride[] = "internal.segment.bytes";
    if (std::ranges::count(alter.set(), kSegmentOverride, &pb::TopicSetting::name) == 0)
      alter.add_unset(kSegmentOverride);
    TopicConfig wanted = topic->config;
    VARVE_CO_RETURN_IF_ERROR(ApplySettings(call, &wanted));
    if (wanted == topic->config) co_return absl::OkStatus();
    const auto altered =
        co_await local_.Ask(local_.services().broker, &BrokerService::CallController, call);
    co_return altered.status();
  }

 private:
  Async<absl::Status> Grow(TopicRef topic, uint32_t partitions) {
    pb::AddPartitionsRequest more;
    more.set_name(topic->name);
    more.set_id(std::string(topic->id.view()));
    more.set_partitions(partitions);
    return local_.AddPartitions(std::move(more));
  }

  // The copy is created with its source's first partition count, and grows as the source did. A
  // condition on keys then refuses the keys that have moved.
  Async<absl::Status> CreateAndGrow(ControllerCall call,
                                    std::shared_ptr<const stored::TopicMirror> mirror) {
    pb::CreateTopicRequest& request = *call.mutable_create_topic();
    VARVE_CO_ASSIGN_OR_RETURN(
        const std::vector<uint32_t> counts,
        co_await SourcePartitionCounts(scope_.source, request.name(), request.partitions()));
    request.set_partitions(counts.front());
    VARVE_CO_RETURN_IF_ERROR(co_await local_.CreateTopic(call, mirror));
    const TopicRef topic = local_.catalogue().Find(request.name());
    for (size_t i = 1; i < counts.size(); ++i) {
      if (topic == nullptr) co_return UnknownTopic(request.name());
      VARVE_CO_RETURN_IF_ERROR(co_await Grow(topic, counts[i]));
    }
    co_return absl::OkStatus();
  }

  Async<absl::Status> Create(const SourceTopic& source, const DescribedTopic& described) {
    ControllerCall call;
    call.mutable_kafka()->set_kafka_ranges(true);
    pb::CreateTopicRequest& request = *call.mutable_create_topic();
    request.set_name(described.resource_name);
    request.set_partitions(static_cast<uint32_t>(source.partitions.size()));
    request.set_replication_factor(scope_.spec.replicas());
    request.set_validate_only(dry_run_);
    const size_t by_default =
        std::clamp<size_t>(local_.view().brokers().size(), 1, kMaxDefaultReplicas);
    *request.mutable_settings() =
        Settings(described, scope_.spec.replicas() != 0 ? scope_.spec.replicas() : by_default);
    if (dry_run_) {
      const auto created =
          co_await local_.Ask(local_.services().broker, &BrokerService::CallController, call);
      co_return created.status();
    }
    auto mirror = std::make_shared<stored::TopicMirror>();
    mirror->set_mirror(scope_.spec.name());
    mirror->set_source_topic_id(StoredId(source.id));
    const SourceOffsets ends =
        co_await scope_.source.ListOffsets(source.partitions, SourceClient::Bound::kHighWatermark);
    VARVE_CO_RETURN_IF_ERROR(ends.status);
    for (const SourceRoute& route : source.partitions)
      mirror->add_promoted_ends(ends.offsets.at(route.name).value());
    co_return co_await CreateAndGrow(call, mirror);
  }

  // The effective values, so that the source's defaults do not turn into this cluster's.
  SettingMessages Settings(const DescribedTopic& described, size_t replicas) const {
    const std::string& topic = described.resource_name;
    const bool keeps_everything = KeepsEverything(described);
    SettingMessages out;
    for (const auto& config : described.configs) {
      const TopicSettingRow* row = FindTopicSetting(config.name);
      const bool own = config.config_source == kSetOnTopic;
      if (row == nullptr && own)
        problems_->push_back(
            TopicWarning(topic, StrCat("varve has no setting ", QuotedSetting(config.name))));
      if (row == nullptr || !config.value || IsLocalDecision(config.name) || (!own && !row->acts))
        continue;
      TopicSetting setting{config.name, LocalValue(config.name, *config.value, keeps_everything)};
      TopicConfig trial;
      if (const absl::Status taken = SetTopicSetting(setting.name, setting.value, &trial, true);
          !taken.ok()) {
        problems_->push_back({kTopicRefused, std::string(MessageOf(taken)), topic, row->acts});
        continue;
      }
      if (trial.min_insync_replicas.value_or(1) > static_cast<int64_t>(replicas)) {
        problems_->push_back(
            TopicWarning(topic, StrCat("min.insync.replicas is lowered from ", setting.value,
                                       " to the ", replicas, " replicas here")));
        setting.value = StrCat(replicas);
      }
      AddSetting(setting.name, setting.value, &out);
    }
    return out;
  }

  MirrorScope& scope_;
  LocalCluster& local_;
  const bool dry_run_;
  Problems* const problems_;
};

// The selected topics of the source that this mirror may create or change.
std::vector<std::string> FollowedTopics(const MirrorScope& scope, const MirrorRef& mirror,
                                        const SourceMetadata& metadata, Problems* problems) {
  for (const std::string& name : metadata.left_out)
    if (scope.Selects(name))
      problems->push_back(TopicWarning(name, "it is not copied, because its name begins with __"));
  std::map<std::string, std::string> by_folded_name;
  std::vector<std::string> names;
  for (const auto& [name, source] : metadata.topics) {
    if (!scope.Selects(name)) continue;
    const TopicRef topic = scope.local.catalogue().Find(name);
    const auto refuse = [&, &named = name](std::string message) {
      problems->push_back({kTopicRefused, std::move(message), named});
    };
    const auto [twin, fresh] = by_folded_name.try_emplace(FoldedTopicName(name), name);
    if (topic != nullptr && mirror != nullptr && scope.Owns(*topic)) {
      // The copies of its partitions report a topic that cannot follow.
      if (topic->mirrored && !CheckSameTopic(*topic, metadata)) names.push_back(name);
    } else if (mirror != nullptr && mirror->promoted()) {
      continue;  // WatchSource reports its records.
    } else if (topic != nullptr) {
      refuse("a topic of this name exists here");
    } else if (!fresh) {
      refuse(StrCat("its name differs from ", twin->second, " only in '.' and '_'"));
    } else if (source.partitions.empty()) {
      refuse("the source describes it without partitions, and with " +
             DescribeSourceError(source.error));
    } else {
      names.push_back(name);
    }
  }
  return names;
}

// Event Hubs has no DescribeConfigs. Its topics then keep every record.
AsyncOr<kafka::wire::DescribeConfigsResponse> DescribeTopics(
    SourceClient& source, bool has_settings, kafka::wire::DescribeConfigsRequest request) {
  if (has_settings) co_return co_await source.Ask(source.any_broker(), request, 1, 4);
  kafka::wire::DescribeConfigsResponse response;
  for (const auto& asked : request.resources) {
    DescribedTopic& topic = response.results.emplace_back();
    topic.resource_name = asked.resource_name;
    for (const char* name : {"retention.ms", "retention.bytes"}) {
      auto& config = topic.configs.emplace_back();
      config.name = name;
      config.value = "-1";
      config.config_source = kSetOnTopic;
    }
  }
  co_return response;
}

}  // namespace

Async<absl::Status> SyncTopics(MirrorScope& scope, MirrorRef mirror, const SourceMetadata& metadata,
                               Problems* problems) {
  const std::vector<std::string> names = FollowedTopics(scope, mirror, metadata, problems);
  TopicFollower follower(scope, mirror == nullptr, problems);
  const bool has_settings =
      scope.source.NewestVersion(kafka::wire::DescribeConfigsRequest::kApi) >= 0;
  if (!has_settings && !names.empty())
    problems->push_back(
        Warning(kNotCopied,
                "the source does not describe topic settings, so the topics keep all "
                "records; set their retention after the promotion"));
  for (size_t first = 0; first < names.size(); first += kTopicsPerConfigRequest) {
    kafka::wire::DescribeConfigsRequest request;
    for (size_t i = first; i < std::min(names.size(), first + kTopicsPerConfigRequest); ++i)
      request.resources.push_back({kTopicResource, names[i]});
    VARVE_CO_ASSIGN_OR_RETURN(const auto response,
                              co_await DescribeTopics(scope.source, has_settings, request));
    for (const auto& asked : request.resources) {
      const std::string& name = asked.resource_name;
      const auto described =
          std::ranges::find(response.results, name, &DescribedTopic::resource_name);
      absl::Status status =
          MakeError(Reason::SOURCE_FAILED, "the source did not describe its settings");
      if (described != response.results.end())
        status = co_await follower.Follow(metadata.topics.at(name), *described);
      if (!status.ok()) problems->push_back({kTopicRefused, std::string(MessageOf(status)), name});
    }
  }
  co_return absl::OkStatus();
}

}  // namespace varve::server::mirror
