#include "client/perf/process_cpu.h"

#include <sys/resource.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <fstream>
#include <memory>
#include <sstream>

#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "client/net/blocking_connection.h"
#include "client/net/token_source.h"
#include "common/base/error.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxPageBytes = 16 * 1024 * 1024;
constexpr std::chrono::seconds kPageTimeout{5};

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

absl::StatusOr<std::string> Download(const HttpAddress& address, SecurityOptions security,
                                     const TokenOptions& tokens) {
  security.tls = true;
  std::shared_ptr<const client::ClientTls> tls;
  if (address.tls) {
    VARVE_ASSIGN_OR_RETURN(tls, client::ClientTls::Load(security));
  }
  VARVE_ASSIGN_OR_RETURN(const HostPort server,
                         ParseHostPort("[" + address.host + "]:" + address.port));
  client::BlockingConnection connection(std::chrono::steady_clock::now() + kPageTimeout);
  VARVE_RETURN_IF_ERROR(connection.Connect(server));
  if (tls != nullptr) VARVE_RETURN_IF_ERROR(connection.StartTls(*tls, false));
  std::string request = "GET " + address.path + " HTTP/1.0\r\nHost: " + address.host + "\r\n";
  if (!security.user.empty() && (address.tls || client::IsLoopbackHost(address.host)))
    request += "Authorization: Basic " +
               absl::Base64Escape(security.user + ":" + security.password) + "\r\n";
  if (!tokens.empty() && (address.tls || client::IsLoopbackHost(address.host))) {
    VARVE_ASSIGN_OR_RETURN(const client::AccessToken token, client::TokenSource(tokens).Fetch());
    request += "Authorization: Bearer " + token.text + "\r\n";
  }
  VARVE_RETURN_IF_ERROR(connection.Write(request + "Connection: close\r\n\r\n"));
  return connection.Read(kMaxPageBytes);
}

Result<std::string> GetPage(const std::string& url, const SecurityOptions& security,
                            const TokenOptions& tokens) {
  const std::optional<HttpAddress> address = ParseHttpUrl(url);
  if (!address) {
    return UsageError("the value of --metrics is not an HTTP URL without a login",
                      "Write --metrics http://host:port/metrics, or the same with https.");
  }
  const auto failure = [&](std::string_view problem, const char* advice) {
    return LocalError("cannot read the metrics at " + url + ": " + std::string(problem), 0, advice);
  };
  absl::StatusOr<std::string> page = Download(*address, security, tokens);
  if (!page.ok())
    return failure(MessageOf(page.status()),
                   "Check the URL: the broker's configuration names its HTTP address.");
  const std::string status_line = page->substr(0, std::min<size_t>(page->find('\r'), 80));
  if (status_line.find(" 401") != std::string::npos ||
      status_line.find(" 403") != std::string::npos)
    return failure(status_line, "Use https, and a user who may describe the cluster.");
  return *std::move(page);
}

}  // namespace

double OwnCpuSeconds() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  return Seconds(usage.ru_utime) + Seconds(usage.ru_stime);
}

std::optional<double> MetricIn(std::string_view page, std::string_view name) {
  while (!page.empty()) {
    const size_t end = page.find('\n');
    std::string_view line = page.substr(0, end);
    page.remove_prefix(end == std::string_view::npos ? page.size() : end + 1);
    if (!line.starts_with(name) || line.size() <= name.size() || line[name.size()] != ' ') continue;
    line.remove_prefix(name.size() + 1);
    double value = 0;
    const auto [stop, error] = std::from_chars(line.data(), line.data() + line.size(), value);
    if (error == std::errc()) return value;
  }
  return std::nullopt;
}

std::optional<uint64_t> CpuTicksIn(std::string_view stat) {
  const size_t name_end = stat.rfind(')');
  if (name_end == std::string_view::npos) return std::nullopt;
  std::istringstream fields{std::string(stat.substr(name_end + 1))};
  std::string skipped;
  for (int i = 0; i < 11; ++i) fields >> skipped;  // state to cmajflt
  uint64_t user = 0, system = 0;
  if (!(fields >> user >> system)) return std::nullopt;
  return user + system;
}

std::optional<HttpAddress> ParseHttpUrl(std::string_view url) {
  const bool tls = url.starts_with("https://");
  if (!tls && !url.starts_with("http://")) return std::nullopt;
  url.remove_prefix(url.find("//") + 2);
  const size_t slash = url.find('/');
  HttpAddress address{
      .port = tls ? "443" : "80",
      .path = slash == std::string_view::npos ? "/" : std::string(url.substr(slash)),
      .tls = tls};
  std::string_view authority = url.substr(0, slash);
  const size_t bracket = authority.starts_with('[') ? authority.find(']') : 0;
  if (bracket == std::string_view::npos) return std::nullopt;
  const size_t colon = authority.find(':', bracket);
  if (colon != std::string_view::npos) address.port = authority.substr(colon + 1);
  address.host = authority.substr(0, colon);
  if (bracket > 0) address.host = authority.substr(1, bracket - 1);
  if (address.host.empty() || authority.find('@') != std::string_view::npos ||
      address.port.empty() || address.path.find_first_of(" \r\n") != std::string::npos)
    return std::nullopt;
  return address;
}

Result<std::optional<double>> BrokerCpuSeconds(const BrokerCpuSource& source,
                                               const SecurityOptions& security,
                                               const TokenOptions& tokens) {
  if (source.pid > 0) {
    const std::string path = "/proc/" + std::to_string(source.pid) + "/stat";
    std::ostringstream text;
    text << std::ifstream(path).rdbuf();
    const std::optional<uint64_t> ticks = CpuTicksIn(text.str());
    if (!ticks)
      return LocalError("cannot read " + path, ENOENT, "Give the process id of a running broker.");
    return std::optional(static_cast<double>(*ticks) / static_cast<double>(sysconf(_SC_CLK_TCK)));
  }
  if (source.metrics_url.empty()) return std::optional<double>();
  const Result<std::string> page = GetPage(source.metrics_url, security, tokens);
  if (!page.ok()) return page.status();
  const std::optional<double> seconds = MetricIn(*page, "process_cpu_seconds_total");
  if (!seconds)
    return LocalError("the page at " + source.metrics_url + " has no process_cpu_seconds_total", 0,
                      "Give the broker's process id with --broker-pid.");
  return std::optional(*seconds);
}

}  // namespace varve::cli
