#include "client/cli/hosts/cluster_files.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "client/cli/core/profiles.h"
#include "client/cli/hosts/templates.h"
#include "common/base/host_port.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

constexpr int kHostAmqpPort = 5672;
constexpr int kHostKafkaPort = 9092;
constexpr int kHostGrpcPort = 9640;
constexpr int kHostPeerPort = 9641;
constexpr int kHostHttpPort = 9644;

using HostSettings = std::vector<std::pair<std::string, std::string>>;

HostSettings SettingsOfHost(const ClusterSpec& spec, const BrokerHost& host) {
  // A name is no address to listen on: many systems resolve their own to 127.0.1.1, and behind NAT
  // it leads to an address that the host does not have.
  const bool binds =
      IsLoopback(host.name()) || (host.names.size() == 1 && IsIpAddress(host.name()));
  const auto listener = [&](int port) { return FormatHostPort(binds ? host.name() : "::", port); };
  const auto advertised = [&](int port) { return FormatHostPort(host.name(), port); };
  std::vector<std::string> nodes;
  nodes.reserve(spec.hosts.size());
  for (const BrokerHost& one : spec.hosts)
    nodes.push_back(StrCat(one.node_id, "@", FormatHostPort(one.name(), kHostPeerPort)));
  return {{"node_id", StrCat(host.node_id)},
          {"rack", host.rack},
          {"data_dir", "/var/lib/varve"},
          {"bootstrap.nodes", absl::StrJoin(nodes, ", ")},
          {"grpc.address", listener(kHostGrpcPort)},
          {"peer.address", listener(kHostPeerPort)},
          {"http.address", listener(kHostHttpPort)},
          {"kafka.address", listener(kHostKafkaPort)},
          {"amqp.address", listener(kHostAmqpPort)},
          {"advertise", advertised(kHostGrpcPort)},
          {"peer.advertise", advertised(kHostPeerPort)},
          {"kafka.advertise", advertised(kHostKafkaPort)},
          {"tls.cert", "/etc/varve/broker.crt"},
          {"tls.key", "/etc/varve/broker.key"},
          {"tls.ca", "/etc/varve/ca.crt"},
          {"security.authentication", "required"},
          {"security.admin_password_file", "/etc/varve/admin.password"}};
}

std::string BrokerConfiguration(const ClusterSpec& spec, const BrokerHost& host) {
  HostSettings settings = SettingsOfHost(spec, host);
  std::erase_if(settings, [&](const auto& one) { return spec.settings.contains(one.first); });
  settings.insert(settings.end(), spec.settings.begin(), spec.settings.end());
  std::string text = "# Written by 'varve cluster prepare'. 'varved --help' lists all settings.\n";
  for (const auto& [key, value] : settings) {
    if (value.empty()) continue;
    const bool plain = key == "node_id" || value == "true" || value == "false";
    text += StrCat(key, ": ", plain ? value : QuoteYaml(value), "\n");
  }
  return text;
}

void AddBrokerFolder(const ClusterSpec& spec, const BrokerHost& host, const ClusterSecrets& secrets,
                     std::vector<OutputFile>& files) {
  const std::string folder = "hosts/" + host.name() + "/";
  const IssuedCertificate& issued = secrets.certificates.at(host.node_id);
  const std::string unit =
      absl::StrReplaceAll(templates::varved_service_in,
                          {{"@bin@", "/opt/varve/bin"}, {"@docs@", "/opt/varve/share/doc/varve"}});
  files.insert(files.end(),
               {{folder + "varved.yaml", BrokerConfiguration(spec, host)},
                {folder + "ca.crt", secrets.ca_certificates},
                {folder + "broker.crt", issued.certificate_pem},
                {folder + "broker.key", issued.key_pem, kSecretMode},
                {folder + "admin.password", secrets.admin_password + "\n", kSecretMode},
                {folder + "varved.service", unit},
                {folder + "varve.sysusers", templates::varve_sysusers},
                {folder + "varve.tmpfiles", templates::varve_tmpfiles},
                {folder + "install-common.sh", templates::install_common_sh},
                {folder + "install.sh", templates::install_broker_sh, 0755}});
  if (secrets.environment)
    files.push_back({folder + "varved.env", *secrets.environment, kSecretMode});
}

// The job's files have a folder of their own, because Prometheus may monitor other systems too.
void AddPrometheusFolder(const ClusterSpec& spec, const ClusterSecrets& secrets,
                         std::vector<OutputFile>& files) {
  // The template ends within varve's job.
  const std::string configuration = StrCat(
      absl::StrReplaceAll(templates::prometheus_yml, {{"- alerts.yml", "- varve/alerts.yml"},
                                                      {"[targets.yml]", "[varve/targets.yml]"}}),
      "    scheme: https\n"
      "    tls_config: {ca_file: varve/ca.crt}\n"
      "    basic_auth: {username: prometheus, password_file: varve/prometheus.password}\n"
      "alerting:\n"
      "  alertmanagers:\n"
      "    - static_configs: [{targets: [",
      QuoteYaml(spec.alertmanager.empty() ? "localhost:9093" : spec.alertmanager), "]}]\n");
  std::string targets = "- targets:\n";
  for (const BrokerHost& host : spec.hosts)
    targets += "    - " + QuoteYaml(FormatHostPort(host.name(), kHostHttpPort)) + "\n";
  files.insert(files.end(), {{"prometheus/prometheus.yml", configuration},
                             {"prometheus/varve/alerts.yml", templates::alerts_yml},
                             {"prometheus/varve/targets.yml", targets},
                             {"prometheus/varve/ca.crt", secrets.ca_certificates},
                             {"prometheus/varve/prometheus.password",
                              secrets.prometheus_password + "\n", kSecretMode},
                             {"prometheus/install-common.sh", templates::install_common_sh},
                             {"prometheus/install.sh", templates::install_prometheus_sh, 0755}});
}

// Its paths are relative, so the directory can move.
std::string OperatorProfile(const ClusterSpec& spec) {
  Profiles profiles;
  profiles.default_name = "admin";
  Profile& profile = profiles.by_name["admin"];
  for (const BrokerHost& host : spec.hosts)
    profile.server +=
        (profile.server.empty() ? "" : ",") + FormatHostPort(host.name(), kHostGrpcPort);
  profile.security.user = "admin";
  profile.security.tls_ca = "tls/ca.crt";
  profile.password_file = "admin.password";
  return FormatProfiles(profiles);
}

}  // namespace

std::vector<OutputFile> RenderClusterFiles(const ClusterSpec& spec, const ClusterSecrets& secrets) {
  std::vector<OutputFile> files;
  for (const BrokerHost& host : spec.hosts) AddBrokerFolder(spec, host, secrets, files);
  AddPrometheusFolder(spec, secrets, files);
  files.push_back({"profiles.yaml", OperatorProfile(spec), kSecretMode});
  return files;
}

bool IsSettingOfHost(const std::string& key) {
  const HostSettings settings = SettingsOfHost({}, {.node_id = 1, .names = {"any"}, .rack = ""});
  return std::ranges::count(settings, key, &HostSettings::value_type::first) > 0;
}

}  // namespace varve::cli
