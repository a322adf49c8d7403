// DiagnosticsService.GetBrokerReport. Like /metrics, it requires Describe on the cluster. The
// settings also require DescribeConfigs.
#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/version.h"
#include "server/listeners/grpc/services/diagnostics_api.h"
#include "varve/v1/diagnostics.pb.h"

namespace varve::server {
namespace broker_report_api {
namespace {

// The reply must fit gRPC's default limit of 4 MiB.
constexpr size_t kMaxMetricsBytes = 3 * limits::kMiB;
constexpr size_t kMaxSettingBytes = 4 * limits::kKiB;

absl::StatusOr<RequestScope> Scope(const v1::GetBrokerReportRequest& /*request*/) {
  return RequestScope();
}

// Omits the largest families until the page fits.
void WriteMetrics(std::string_view page, v1::GetBrokerReportReply* reply) {
  constexpr std::string_view kFamilyStart = "\n# HELP ";
  std::vector<std::string_view> families;
  for (std::string_view rest = page; !rest.empty(); rest.remove_prefix(families.back().size()))
    families.push_back(rest.substr(0, std::min(rest.find(kFamilyStart), rest.size() - 1) + 1));
  for (size_t bytes = page.size(); bytes > kMaxMetricsBytes;) {
    const auto largest = std::ranges::max_element(families, {}, std::ranges::size);
    const std::string_view from_name = largest->substr(kFamilyStart.size() - 1);
    reply->add_omitted_metrics(std::string(from_name.substr(0, from_name.find(' '))));
    bytes -= largest->size();
    families.erase(largest);
  }
  for (const std::string_view family : families) reply->mutable_metrics()->append(family);
}

absl::StatusOr<v1::GetBrokerReportReply> Answer(const DiagnosticsApi& api,
                                                const RequestContext& context,
                                                const v1::GetBrokerReportRequest& /*request*/) {
  const DiagnosticsSources& sources = api.sources();
  v1::GetBrokerReportReply reply;
  reply.set_node(sources.node.value());
  reply.set_cluster_id(sources.cluster.bytes.data(), sources.cluster.bytes.size());
  reply.set_version(kVersion);
  reply.set_commit(sources.process.commit);
  reply.set_system(ToValidUtf8(sources.process.system, kMaxSettingBytes));
  reply.set_time_ms(api.parts().clock.Wall().value());
  if (sources.process.metrics_page) WriteMetrics(sources.process.metrics_page(), &reply);
  reply.set_settings_denied(
      !api.parts().gate.Allows(context, Operation::kDescribeConfigs, kClusterResource));
  if (reply.settings_denied()) return reply;
  for (const ProcessReport::Setting& setting : sources.process.settings) {
    v1::ReportedSetting* const out = reply.add_settings();
    out->set_name(setting.name);
    out->set_value(ToValidUtf8(setting.value, kMaxSettingBytes));
    out->set_source(ToValidUtf8(setting.source, kMaxSettingBytes));
  }
  return reply;
}

}  // namespace
}  // namespace broker_report_api

void DiagnosticsApi::BindGetBrokerReport() {
  BindLookUp(Rpc::kGetBrokerReport, broker_report_api::Scope, broker_report_api::Answer);
}

}  // namespace varve::server
