#include "client/perf/process_cpu.h"

#include <sys/resource.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <fstream>
#include <sstream>

#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "client/net/token_source.h"
#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/http/http_client.h"
#include "common/http/url.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxPageBytes = 16 * 1024 * 1024;

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

absl::StatusOr<HttpClientResponse> Download(const Url& url, const SecurityOptions& security,
                                            const TokenOptions& tokens) {
  const bool tls = url.scheme == "https";
  const int port = url.port.value_or(tls ? 443 : 80);
  const bool renamed = tls && !security.tls_server_name.empty();
  HttpClientRequest request{
      .url = StrCat(url.scheme, "://",
                    FormatHostPort(renamed ? security.tls_server_name : url.host, port), url.path,
                    url.query.empty() ? "" : "?", url.query),
      .max_response_bytes = kMaxPageBytes,
      .certificate_file = security.tls_cert,
      .key_file = security.tls_key,
      .connect_to = renamed ? FormatHostPort(url.host, port) : ""};
  const bool may_log_in = tls || IsLoopback(url.host);
  if (may_log_in && !security.user.empty())
    request.headers["Authorization"] =
        "Basic " + absl::Base64Escape(security.user + ":" + security.password);
  if (may_log_in && !tokens.empty()) {
    VARVE_ASSIGN_OR_RETURN(const client::AccessToken token, client::TokenSource(tokens).Fetch());
    request.headers["Authorization"] = "Bearer " + token.text;
  }
  return CurlHttpClient(security.tls_ca)->Send(request);
}

Result<std::string> GetPage(const std::string& url, const SecurityOptions& security,
                            const TokenOptions& tokens) {
  const absl::StatusOr<Url> address = ParseUrl(url);
  if (!address.ok() || !address->is_http() || address->has_login()) {
    return UsageError("the value of --metrics is not an HTTP URL without a login",
                      "Write --metrics http://host:port/metrics, or the same with https.");
  }
  const auto failure = [&](std::string_view problem, const char* advice) {
    return LocalError("cannot read the metrics at " + url + ": " + std::string(problem), 0, advice);
  };
  constexpr char kCheckUrl[] = "Check the URL: the broker's configuration names its HTTP address.";
  absl::StatusOr<HttpClientResponse> page = Download(*address, security, tokens);
  if (!page.ok()) return failure(MessageOf(page.status()), kCheckUrl);
  if (page->status == 200) return std::move(page->body);
  const bool refused = page->status == 401 || page->status == 403;
  return failure(StrCat("HTTP status ", page->status),
                 refused ? "Use https, and a user who may describe the cluster." : kCheckUrl);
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
