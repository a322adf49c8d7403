#include "client/cli/hosts/cluster_spec.h"

#include <arpa/inet.h>
#include <re2/re2.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_join.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "client/cli/hosts/cluster_files.h"
#include "client/cli/security/certificate_authority.h"
#include "common/base/host_port.h"
#include "common/base/limits.h"
#include "common/base/rack_name.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/yaml/yaml_document.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxNamesOfHost = 16;
constexpr size_t kMaxSettingBytes = 4096;
// The broker's own bounds.
constexpr uint64_t kMaxSpecNodeId = 1'000'000;
constexpr uint64_t kMinBrokerMemory = uint64_t{256} << 20;

// An IPv6 address has many spellings, and a host must be recognised under each of them.
Result<std::string> CanonicalName(const std::string& name) {
  in6_addr address{};
  if (::inet_pton(AF_INET6, name.c_str(), &address) == 1) {
    if (IN6_IS_ADDR_LINKLOCAL(&address) || IN6_IS_ADDR_MULTICAST(&address))
      return UsageError(name + " is a link-local or multicast address",
                        "Give an address that all brokers and clients can reach.");
    char text[INET6_ADDRSTRLEN] = {};
    if (IN6_IS_ADDR_V4MAPPED(&address))
      ::inet_ntop(AF_INET, &address.s6_addr[12], text, sizeof text);
    else
      ::inet_ntop(AF_INET6, &address, text, sizeof text);
    return std::string(text);
  }
  // ParseHosts admits all that a certificate can hold, such as *.example.com.
  if (IsIpAddress(name)) return name;
  if (RE2::FullMatch(name, R"((\w([\w-]{0,61}\w)?\.)*\w([\w-]{0,61}\w)?)") &&
      !RE2::PartialMatch(name, R"(\.\d+$|^(\d+\.){3}[^.]*$)"))
    return name;
  return UsageError(QuoteText(name) + " is neither a host name nor an IP address",
                    "Write it like db1.example.com, 10.0.0.1 or 2001:db8::1.");
}

// Without "=RACK" in `text`, the rack stays as it is. The further names of `host` stay too.
Status ReadHost(std::string_view text, BrokerHost& host) {
  const size_t equals = text.find('=');
  if (equals != std::string_view::npos) host.rack = text.substr(equals + 1);
  if (!IsRackName(host.rack))
    return UsageError(QuoteText(host.rack) + " cannot be the name of a rack",
                      StrCat("Use at most ", kMaxRackBytes, " printable ASCII characters."));
  const Result<std::vector<std::string>> names = ParseHosts(text.substr(0, equals));
  if (!names.ok()) return names.status();
  std::vector<std::string> given;
  for (const std::string& typed : *names) {
    const Result<std::string> name = CanonicalName(typed);
    if (!name.ok()) return name.status();
    given.push_back(*name);
  }
  if (!host.names.empty())
    given.insert(given.begin() + 1, host.names.begin() + 1, host.names.end());
  host.names.clear();
  for (const std::string& name : given)
    if (std::ranges::count(host.names, name) == 0) host.names.push_back(name);
  if (host.names.size() > kMaxNamesOfHost)
    return UsageError(StrCat("a host may have at most ", kMaxNamesOfHost, " names"),
                      "Separate hosts with spaces, and remove old names with --drop-name.");
  return {};
}

Result<std::string> FirstNameOf(std::string_view text) {
  BrokerHost host;
  if (Status status = ReadHost(text, host); !status.ok()) return status;
  return host.name();
}

BrokerHost* FindHost(ClusterSpec& spec, const std::string& name) {
  const auto found = std::ranges::find(spec.hosts, name, &BrokerHost::name);
  return found == spec.hosts.end() ? nullptr : &*found;
}

size_t CountHostsNamed(const ClusterSpec& spec, const std::string& name) {
  return static_cast<size_t>(std::ranges::count_if(spec.hosts, [&](const BrokerHost& host) {
    return std::ranges::count(host.names, name) > 0;
  }));
}

// The names that all of several hosts have, such as that of a load balancer.
std::vector<std::string> SharedNames(const ClusterSpec& spec) {
  if (spec.hosts.size() < 2) return {};
  std::vector<std::string> shared = spec.hosts.front().names;
  std::erase_if(shared, [&](const std::string& name) {
    return CountHostsNamed(spec, name) < spec.hosts.size();
  });
  return shared;
}

Status DropName(const std::string& text, ClusterSpec& spec) {
  const Result<std::string> name = FirstNameOf(text);
  if (!name.ok()) return name.status();
  if (text.find_first_of(",=") != std::string::npos)
    return UsageError("--drop-name takes one name", "Repeat the option for each.");
  if (FindHost(spec, *name) != nullptr)
    return UsageError(*name + " is the name that a broker advertises",
                      "Use --replace and --with, or --remove.");
  if (CountHostsNamed(spec, *name) == 0)
    return UsageError("no host has the name " + *name,
                      "Run the command without --drop-name to list the hosts.");
  for (BrokerHost& host : spec.hosts) std::erase(host.names, *name);
  return {};
}

// "db1 db2 db3" corrects an earlier "db1,db2,db3": one host's further name becomes a host.
void SplitOffListedNames(const std::vector<std::string>& texts, ClusterSpec& spec) {
  for (const std::string& text : texts) {
    const Result<std::string> name = FirstNameOf(text);
    if (!name.ok() || FindHost(spec, *name) != nullptr || CountHostsNamed(spec, *name) != 1)
      continue;
    for (BrokerHost& host : spec.hosts) std::erase(host.names, *name);
  }
}

// A cluster that has such a name already must remain able to renew its certificates.
Status CheckNewNames(const ClusterSpec& former, const ClusterSpec& spec) {
  for (const BrokerHost& host : spec.hosts) {
    for (const std::string& name : host.names) {
      if (CountHostsNamed(former, name) > 0) continue;
      if (Status status = CheckHostIsVerifiable(name); !status.ok()) return status;
    }
  }
  return {};
}

// Adds or updates each host of `texts`, and returns their names. A new one gets the `shared` names.
Result<std::set<std::string>> PutHosts(const std::vector<std::string>& texts,
                                       const std::vector<std::string>& shared, ClusterSpec& spec) {
  std::set<std::string> names;
  for (const std::string& text : texts) {
    const Result<std::string> name = FirstNameOf(text);
    if (!name.ok()) return name.status();
    if (!names.insert(*name).second)
      return UsageError(*name + " is listed twice", "Give each broker a host of its own.");
    BrokerHost* host = FindHost(spec, *name);
    if (host == nullptr) {
      host = &spec.hosts.emplace_back();
      host->node_id = spec.next_node_id++;
      host->names = shared;
      host->names.insert(host->names.begin(), *name);
    }
    if (Status status = ReadHost(text, *host); !status.ok()) return status;
  }
  return names;
}

Status ReplaceHost(const SpecChange& change, ClusterSpec& spec) {
  const Result<std::string> former = FirstNameOf(change.replace);
  if (!former.ok()) return former.status();
  const Result<std::string> next = FirstNameOf(change.replacement);
  if (!next.ok()) return next.status();
  BrokerHost* host = FindHost(spec, *former);
  if (host == nullptr) host = FindHost(spec, *next);  // An earlier run has replaced it.
  if (host == nullptr)
    return UsageError(*former + " is not a host of this cluster",
                      "Run the command without --replace to list the hosts.");
  return ReadHost(change.replacement, *host);
}

// No message quotes a value, because a mistaken one may hold a secret.
Status PutSetting(const std::string& key, const std::string& value, ClusterSpec& spec) {
  if (!RE2::FullMatch(key, "[a-z][a-z0-9_.]{0,99}"))
    return UsageError(QuoteText(key) + " is not the name of a setting",
                      "Write it like object_store.region.");
  if (value.empty()) {
    spec.settings.erase(key);
    return {};
  }
  const bool disables = value == "off" && (key == "kafka.address" || key == "amqp.address");
  if (IsSettingOfHost(key) && !disables)
    return UsageError("this command chooses " + key + " itself",
                      "To change it, edit varved.yaml in each host's folder.");
  if (value.size() > kMaxSettingBytes || EscapeText(value) != value)
    return UsageError(StrCat(key, " must be one line of at most ", kMaxSettingBytes, " bytes"),
                      "Remove any control characters.");
  if (key == "memory.limit") {
    const Result<uint64_t> bytes = ParseSize(value);
    if (!bytes.ok()) return InContext(key, bytes.status());
    if (*bytes < kMinBrokerMemory)
      return UsageError("the memory limit is below 256MiB", "Give it with a unit, such as 2GiB.");
  }
  if (key == "object_store.url" && !RE2::FullMatch(value, R"(s3://[\w.-]{3,}(/[^?]*)?|file:///.+)"))
    return UsageError("the backup's URL must be s3://BUCKET/PREFIX or file:///DIRECTORY",
                      "Name an S3 server with --set object_store.endpoint=URL.");
  spec.settings[key] = value;
  return {};
}

Status CheckSpec(const ClusterSpec& spec) {
  if (spec.hosts.empty() || spec.hosts.size() > limits::kMaxBrokers)
    return UsageError(
        StrCat("a cluster needs 1 to ", limits::kMaxBrokers, " hosts, not ", spec.hosts.size()),
        "List them, as in 'varve cluster prepare db1 db2 db3'.");
  std::set<uint32_t> ids;
  for (const BrokerHost& host : spec.hosts) {
    if (!ids.insert(host.node_id).second)
      return UsageError(StrCat("two hosts have the node id ", host.node_id), "Change one.");
    if (IsLoopback(host.name()) != IsLoopback(spec.hosts.front().name()))
      return UsageError(spec.hosts.front().name() + " and " + host.name() +
                            " cannot reach each other, because one is a loopback address",
                        "Give the names or addresses under which other machines reach them.");
    // Further names may be shared, such as that of a load balancer.
    for (const BrokerHost& other : spec.hosts) {
      if (&other != &host && std::ranges::count(other.names, host.name()) > 0)
        return UsageError(host.name() + " names two hosts",
                          "Give each broker a host of its own. --drop-name removes a name that a "
                          "host no longer has.");
    }
  }
  if (!spec.alertmanager.empty() && !CheckAdvertisedAddress(spec.alertmanager).ok())
    return UsageError("the Alertmanager's address must be HOST:PORT",
                      "Write it like alerts.example.com:9093.");
  return {};
}

Status BadSpecNode(const YAML::Node& node, const std::string& what) {
  return UsageError(StrCat("line ", node.Mark().line + 1, ": ", what), "Correct the file.");
}

// The entries of a YAML map. If there are `keys`, it may have no others.
Result<std::map<std::string, YAML::Node>> SpecEntries(const YAML::Node& map,
                                                      const std::set<std::string>& keys) {
  if (!map.IsMap() && !map.IsNull()) return BadSpecNode(map, "expected keys with values");
  std::map<std::string, YAML::Node> entries;
  for (const auto& entry : map) {
    const std::string key = entry.first.Scalar();
    if (!keys.empty() && !keys.contains(key))
      return BadSpecNode(entry.first, "the key " + QuoteText(key) + " is unknown");
    if (!entries.emplace(key, entry.second).second)
      return BadSpecNode(entry.first, "the key " + QuoteText(key) + " appears twice");
  }
  return entries;
}

// Throws for a list or a map.
std::string SpecText(const YAML::Node& node) { return node.IsNull() ? "" : node.as<std::string>(); }

uint32_t SpecNodeId(const YAML::Node& node) {
  const Result<uint64_t> id = ParseCount(SpecText(node));
  return id.ok() && *id <= kMaxSpecNodeId ? static_cast<uint32_t>(*id) : 0;
}

Result<ClusterSpec> SpecOfDocument(const YAML::Node& document) {
  auto top = SpecEntries(document, {"hosts", "next_node_id", "settings", "alertmanager"});
  if (!top.ok()) return top.status();
  ClusterSpec spec{.hosts = {},
                   .next_node_id = SpecNodeId((*top)["next_node_id"]),
                   .settings = {},
                   .alertmanager = SpecText((*top)["alertmanager"])};
  if (!(*top)["hosts"].IsSequence() || spec.next_node_id == 0)
    return UsageError("it needs a list of hosts and a next_node_id", "Correct the file.");
  for (const YAML::Node& node : (*top)["hosts"]) {
    auto entries = SpecEntries(node, {"node_id", "names", "rack"});
    if (!entries.ok()) return entries.status();
    BrokerHost& host = spec.hosts.emplace_back();
    host.node_id = SpecNodeId((*entries)["node_id"]);
    host.rack = SpecText((*entries)["rack"]);
    if (host.node_id == 0)
      return BadSpecNode(node, StrCat("node_id must be 1 to ", kMaxSpecNodeId));
    if (Status status = ReadHost(SpecText((*entries)["names"]), host); !status.ok()) return status;
    spec.next_node_id = std::max(spec.next_node_id, host.node_id + 1);
  }
  const auto settings = SpecEntries((*top)["settings"], {});
  if (!settings.ok()) return settings.status();
  for (const auto& [key, value] : *settings)
    if (Status status = PutSetting(key, SpecText(value), spec); !status.ok()) return status;
  if (Status status = CheckSpec(spec); !status.ok()) return status;
  return spec;
}

}  // namespace

Result<ClusterSpec> ApplySpecChange(ClusterSpec spec, const SpecChange& change) {
  const ClusterSpec former = spec;
  for (const std::string& name : change.drop_names)
    if (Status status = DropName(name, spec); !status.ok()) return status;
  SplitOffListedNames(change.hosts, spec);
  const std::vector<std::string> shared = SharedNames(spec);
  if (!change.replace.empty())
    if (Status status = ReplaceHost(change, spec); !status.ok()) return status;
  const Result<std::set<std::string>> listed = PutHosts(change.hosts, shared, spec);
  if (!listed.ok()) return listed.status();
  const Result<std::set<std::string>> added = PutHosts(change.add, shared, spec);
  if (!added.ok()) return added.status();
  for (const std::string& text : change.remove) {
    const Result<std::string> name = FirstNameOf(text);
    if (!name.ok()) return name.status();
    if (std::erase_if(spec.hosts, [&](const BrokerHost& one) { return one.name() == *name; }) == 0)
      return UsageError(*name + " is not a host of this cluster",
                        "Run the command without --remove to list the hosts.");
  }
  // A misspelled name must not become a further broker, for which the others would wait.
  for (const BrokerHost& host : spec.hosts) {
    if (!listed->empty() && !listed->contains(host.name()) && !added->contains(host.name()))
      return UsageError(host.name() + " is a host of this cluster, but is not in the list",
                        "List all hosts, or use --add, --remove, or --replace and --with.");
  }
  for (const std::string& setting : change.settings) {
    const size_t equals = setting.find('=');
    if (equals == std::string::npos)
      return UsageError(QuoteText(setting) + " has no value", "Write --set KEY=VALUE.");
    Status status = PutSetting(setting.substr(0, equals), setting.substr(equals + 1), spec);
    if (!status.ok()) return status;
  }
  if (!change.alertmanager.empty()) spec.alertmanager = change.alertmanager;
  if (Status status = CheckSpec(spec); !status.ok()) return status;
  if (Status status = CheckNewNames(former, spec); !status.ok()) return status;
  return spec;
}

std::string FormatSpec(const ClusterSpec& spec) {
  std::string text = "# 'varve cluster prepare' makes the other files from this one.\nhosts:\n";
  for (const BrokerHost& host : spec.hosts)
    text += StrCat("  - {node_id: ", host.node_id,
                   ", names: ", QuoteYaml(absl::StrJoin(host.names, ",")),
                   ", rack: ", QuoteYaml(host.rack), "}\n");
  text += StrCat("next_node_id: ", spec.next_node_id,
                 "\nalertmanager: ", QuoteYaml(spec.alertmanager), "\nsettings:\n");
  for (const auto& [key, value] : spec.settings)
    text += StrCat("  ", key, ": ", QuoteYaml(value), "\n");
  return text;
}

Result<ClusterSpec> ParseSpec(const std::string& text) {
  const absl::StatusOr<YAML::Node> document = LoadYamlDocument(text);
  if (!document.ok())
    return UsageError(std::string(MessageOf(document.status())), "Correct the file's YAML.");
  try {
    return SpecOfDocument(*document);
  } catch (const YAML::BadConversion& error) {
    return UsageError(StrCat("line ", error.mark.line + 1, ": expected a single value"),
                      "Write it as text in quotes.");
  } catch (const YAML::Exception& error) {
    return UsageError(StrCat("line ", error.mark.line + 1, ": ", EscapeText(error.msg)),
                      "Correct the file's YAML.");
  }
}

std::string QuoteYaml(const std::string& text) {
  YAML::Emitter out;
  out << YAML::DoubleQuoted << text;
  return out.c_str();
}

}  // namespace varve::cli
