#include "client/cli/cluster/bundle.h"

#include <google/protobuf/util/json_util.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <functional>
#include <iostream>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "client/cli/cluster/timeline_output.h"
#include "client/cli/core/broker_queries.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "common/base/build_commit.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/http/redaction.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/mirror.pb.h"
#include "varve/v1/security.pb.h"
#include "varve/v1/topic.pb.h"

namespace varve::cli {
namespace {

constexpr int kMaxBundlePages = 20;

// Adds a page to a listing, in protobuf's JSON mapping.
void AddBundlePage(const google::protobuf::Message& page, Json& listing) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string text;
  if (!google::protobuf::util::MessageToJsonString(page, &text, options).ok()) return;
  Json fields = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!fields.is_object()) return;
  fields.erase("next_page_token");
  if (listing.is_null()) listing = Json::object();
  for (const auto& field : fields.items()) {
    Json& known = listing[field.key()];
    if (known.is_array())
      known.insert(known.end(), field.value().begin(), field.value().end());
    else
      known = field.value();
  }
}

// Conditions, events and client names are free text, which may quote a URL.
void HideBundleSecrets(Json& bundle) {
  for (std::vector<Json*> left = {&bundle}; !left.empty();) {
    Json& json = *left.back();
    left.pop_back();
    if (json.is_string()) json = HideUrlSecrets(json.get_ref<const std::string&>());
    if (json.is_structured())
      for (Json& item : json) left.push_back(&item);
  }
}

// Only the methods that are named here are called, and none of them returns records or
// credentials. The calls of one round run at once, so all dead brokers cost one timeout.
class BundleCollector {
 public:
  BundleCollector(const GlobalOptions& global, const Client& client)
      : global_(global), client_(client) {}

  Status AskBrokers(const std::vector<QueriedBroker>& brokers) {
    for (const QueriedBroker& broker : brokers) AskStatus(broker);
    FinishRound();
    if (answering_.empty()) return refusal_;
    for (const QueriedBroker& broker : answering_) AskDetails(broker);
    AskCluster(answering_.front());
    FinishRound();
    return Status();
  }

  void AddConditions(const Result<std::string>& report) {
    if (!report.ok()) return Miss("doctor", 0, report.status());
    parts_["doctor"] = Json::parse(*report, nullptr, /*allow_exceptions=*/false);
  }

  void AddTimeline(const Result<Timeline>& timeline) {
    if (!timeline.ok()) return Miss("timeline", 0, timeline.status());
    parts_["timeline"] = TimelineJson(*timeline);
    for (const TimelineGap& gap : timeline->gaps)
      if (gap.code != "started") Miss("timeline", gap.node, gap.message);
  }

  Json Finish() && {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    Json bundle = {{"bundle_format", 1},
                   {"created", FormatTime(now / std::chrono::milliseconds(1))},
                   {"varve", {{"version", VARVE_VERSION}, {"commit", BuildCommit()}}},
                   {"missing", std::move(missing_)}};
    for (auto& [name, part] : parts_) bundle[name] = std::move(part);
    for (auto& [node, broker] : brokers_) bundle["brokers"].push_back(std::move(broker));
    HideBundleSecrets(bundle);
    return bundle;
  }

 private:
  enum class Owner : uint8_t { kBroker, kCluster };

  void Miss(const std::string& part, uint32_t node, const std::string& why) {
    missing_.push_back({{"part", part}, {"node", NodeJson(node)}, {"why", why}});
  }
  void Miss(const std::string& part, uint32_t node, const Status& status) {
    Miss(part, node, StrCat(status.reason(), ": ", status.message()));
  }

  // FinishRound calls `take` with the status and the reply.
  template <class Reply, class Take>
  void Ask(const QueriedBroker& broker, const std::string& method,
           const google::protobuf::Message& request, Take take) {
    const auto pending = std::make_shared<PendingQuery>(
        BeginQuery(client_, global_, broker, "varve.v1." + method, request));
    round_.emplace_back([pending, take] {
      Reply reply;
      const Status status = AwaitQuery(std::move(*pending), &reply);
      take(status, reply);
    });
  }

  void FinishRound() {
    while (!round_.empty())
      for (const auto& await : std::exchange(round_, {})) await();
  }

  template <class Reply, class Request>
  void List(Owner owner, const std::string& part, const QueriedBroker& broker,
            const std::string& method, const Request& request, int page = 1) {
    if (page > kMaxBundlePages)
      return Miss(part, broker.node, StrCat("only the first ", kMaxBundlePages, " pages fit"));
    Ask<Reply>(broker, method, request, [=, this](const Status& status, const Reply& reply) {
      if (!status.ok()) return Miss(part, broker.node, status);
      AddBundlePage(reply, owner == Owner::kBroker ? brokers_[broker.node][part] : parts_[part]);
      if constexpr (requires(const Reply& paged) { paged.next_page_token(); }) {
        if (reply.next_page_token().empty()) return;
        Request next = request;
        next.set_page_token(reply.next_page_token());
        List<Reply>(owner, part, broker, method, next, page + 1);
      }
    });
  }

  void AskStatus(const QueriedBroker& broker) {
    brokers_[broker.node] = {{"node", broker.node}, {"address", broker.address}};
    const auto take = [this, broker](Status status, const v1::DescribeBrokerReply& reply) {
      if (status.ok() && (reply.node() != broker.node || reply.cluster_id() != broker.cluster_id))
        status = RefusalError("UNAVAILABLE", broker.address + " now belongs to another broker",
                              "Check the addresses that the brokers advertise.");
      if (!status.ok()) {
        if (!HasReason(refusal_, Reason::PERMISSION_DENIED)) refusal_ = status;
        return Miss("everything", broker.node, status);
      }
      AddBundlePage(reply, brokers_[broker.node]["status"]);
      const bool is_controller = reply.controller_node() == broker.node;
      answering_.insert(is_controller ? answering_.begin() : answering_.end(), broker);
    };
    Ask<v1::DescribeBrokerReply>(broker, "ClusterService/DescribeBroker",
                                 v1::DescribeBrokerRequest(), take);
  }

  void AskDetails(const QueriedBroker& broker) {
    Ask<v1::GetBrokerReportReply>(broker, "DiagnosticsService/GetBrokerReport",
                                  v1::GetBrokerReportRequest(),
                                  std::bind_front(&BundleCollector::TakeReport, this, broker.node));
    v1::DescribePartitionsRequest replicas;
    List<v1::DescribePartitionsReply>(Owner::kBroker, "replicas", broker,
                                      "ClusterService/DescribePartitions", replicas);
    replicas.set_metadata(true);
    List<v1::DescribePartitionsReply>(Owner::kBroker, "metadata_replica", broker,
                                      "ClusterService/DescribePartitions", replicas);
    List<v1::ListConnectionsReply>(Owner::kBroker, "clients", broker,
                                   "SecurityService/ListConnections", v1::ListConnectionsRequest());
    List<v1::ListGroupsReply>(Owner::kBroker, "groups", broker, "GroupService/ListGroups",
                              v1::ListGroupsRequest());
  }

  void TakeReport(uint32_t node, const Status& status, const v1::GetBrokerReportReply& reply) {
    if (!status.ok()) {
      Miss("settings", node, status);
      return Miss("metrics", node, status);
    }
    Json& broker = brokers_[node];
    broker["version"] = reply.version();
    broker["commit"] = reply.commit();
    broker["system"] = reply.system();
    broker["clock"] = FormatTime(reply.time_ms());
    for (const v1::ReportedSetting& one : reply.settings())
      broker["settings"][one.name()] = {{"value", one.value()}, {"source", one.source()}};
    if (reply.settings_denied())
      Miss("settings", node,
           std::string("PERMISSION_DENIED: they require describe-configs on the cluster"));
    Json& metrics = broker["metrics"];
    for (const auto line : absl::StrSplit(reply.metrics(), '\n', absl::SkipEmpty()))
      if (line.front() != '#') metrics.push_back(std::string(line));
    for (const std::string& family : reply.omitted_metrics())
      Miss("metrics", node, family + " has too many series");
  }

  void AskCluster(const QueriedBroker& broker) {
    List<v1::GetClusterReply>(Owner::kCluster, "cluster", broker, "ClusterService/GetCluster",
                              v1::GetClusterRequest());
    List<v1::GetClusterSettingsReply>(Owner::kCluster, "cluster_settings", broker,
                                      "ClusterService/GetClusterSettings",
                                      v1::GetClusterSettingsRequest());
    v1::ListTopicsRequest topics;
    topics.set_with_partitions(true);
    topics.set_with_internal(true);
    List<v1::ListTopicsReply>(Owner::kCluster, "topics", broker, "TopicService/ListTopics", topics);
    List<v1::GetTopicDefaultsReply>(Owner::kCluster, "topic_defaults", broker,
                                    "TopicService/GetTopicDefaults", v1::GetTopicDefaultsRequest());
    v1::ListQuotasRequest quotas;
    quotas.set_with_client_ids(true);
    List<v1::ListQuotasReply>(Owner::kCluster, "quotas", broker, "SecurityService/ListQuotas",
                              quotas);
    List<v1::ListMirrorsReply>(Owner::kCluster, "mirrors", broker, "MirrorService/ListMirrors",
                               v1::ListMirrorsRequest());
  }

  const GlobalOptions& global_;
  const Client& client_;
  std::vector<std::function<void()>> round_;
  std::vector<QueriedBroker> answering_;  // the controller first
  Status refusal_ = RefusalError("UNAVAILABLE", "the cluster lists no broker yet", "Try again.");
  std::map<std::string, Json> parts_;
  std::map<uint32_t, Json> brokers_;
  Json missing_ = Json::array();
};

Result<Json> CollectBundle(const GlobalOptions& global, const Client& client,
                           const Result<std::string>& report) {
  const auto brokers = AwaitBrokerList(BeginBrokerList(client, global));
  if (!brokers.ok()) return brokers.status();
  BundleCollector collector(global, client);
  if (Status asked = collector.AskBrokers(*brokers); !asked.ok()) return asked;
  collector.AddConditions(report);
  v1::ListEventsRequest all;
  all.set_min_level("debug");
  all.set_max_events(kMaxTimelineEvents);
  collector.AddTimeline(TimelineReader(client, global, all).Read());
  return std::move(collector).Finish();
}

}  // namespace

Status WriteBundle(const GlobalOptions& global, const Client& client, const std::string& path,
                   const Result<std::string>& report) {
  if (path != "-" && ::access(path.c_str(), F_OK) == 0)
    return LocalError("cannot create " + path, EEXIST, "Choose a new name for the bundle.");
  const Result<Json> bundle = CollectBundle(global, client, report);
  if (!bundle.ok()) return bundle.status();
  for (const Json& missing : bundle->at("missing")) {
    const Json& node = missing.at("node");
    std::cerr << "warning: the bundle lacks " << missing.at("part").get<std::string>()
              << (node.is_null() ? "" : " from broker " + node.dump()) << ": "
              << EscapeText(missing.at("why").get<std::string>()) << "\n";
  }
  const std::string text = DumpJson(*bundle, 1);
  if (path == "-") return WriteOut(text);
  if (Status written = CreateNewFile(path, text, 0600); !written.ok()) return written;
  Note(global, StrCat("wrote ", path, " (", HumanSize(text.size()),
                      "); it has no secrets or records, but it names topics, users and hosts"));
  return Status();
}

}  // namespace varve::cli
