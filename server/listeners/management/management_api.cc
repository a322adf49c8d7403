#include "server/listeners/management/management_api.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "server/listeners/http/http_status.h"
#include "server/listeners/management/route.h"

namespace varve::server::management {
namespace {

constexpr std::string_view kManagementPrefix = "/api/";

absl::StatusOr<std::string> DecodeSegment(std::string_view segment) {
  std::string text;
  for (size_t i = 0; i < segment.size(); ++i) {
    if (segment[i] != '%') {
      text += segment[i];
      continue;
    }
    const std::string_view digits = segment.substr(i + 1, 2);
    if (digits.size() < 2 ||
        digits.find_first_not_of("0123456789abcdefABCDEF") != std::string_view::npos)
      return MakeError(Reason::INVALID_REQUEST, "the path has a % without two hexadecimal digits");
    text += static_cast<char>(std::stoi(std::string(digits), nullptr, 16));
    i += 2;
  }
  if (!IsUtf8(text)) return MakeError(Reason::INVALID_REQUEST, "the path is not UTF-8");
  return text;
}

// It splits before it decodes, because a name may contain a slash.
absl::StatusOr<std::vector<std::string>> SegmentsOf(std::string_view target) {
  std::string_view path = target.substr(0, target.find('?'));
  path.remove_prefix(std::min(kManagementPrefix.size(), path.size()));
  if (path.ends_with('/')) path.remove_suffix(1);
  std::vector<std::string> segments;
  for (const absl::string_view segment : absl::StrSplit(ToAbsl(path), '/')) {
    VARVE_ASSIGN_OR_RETURN(segments.emplace_back(), DecodeSegment(ToStd(segment)));
  }
  return segments;
}

// Returns the segments that the wildcards match. The first of them must not be empty.
std::optional<std::vector<std::string>> MatchRoute(const Route& route,
                                                   const std::vector<std::string>& segments) {
  std::vector<std::string> names;
  auto segment = segments.begin();
  for (const absl::string_view wanted : absl::StrSplit(ToAbsl(route.path), '/')) {
    if (wanted == "**") return names;
    if (segment == segments.end()) return std::nullopt;
    if (wanted == "*" ? names.empty() && segment->empty() : wanted != *segment) return std::nullopt;
    if (wanted == "*") names.push_back(*segment);
    ++segment;
  }
  if (segment != segments.end()) return std::nullopt;
  return names;
}

absl::StatusOr<std::string> ReadBody(const HttpRequest& request, size_t max_bytes) {
  if (request.caller.headers.contains("transfer-encoding"))
    return request.read_chunked_body(max_bytes);
  const std::string_view header = request.caller.Header("content-length");
  const std::optional<uint64_t> length = header.empty() ? 0 : units::ParseCount(header);
  if (!length) return MakeError(Reason::INVALID_REQUEST, "the Content-Length is not a number");
  if (*length > max_bytes)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the body has ", *length,
                     " bytes, and the limit of this route is ", max_bytes);
  std::optional<std::string> body = request.read_body(*length);
  if (!body) return MakeError(Reason::INVALID_REQUEST, "the request's body did not arrive in time");
  return *std::move(body);
}

HttpResult Dispatch(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto segments, SegmentsOf(call.request.target));
  const std::string method = call.request.method == "HEAD" ? "GET" : call.request.method;
  std::string allowed;
  for (const auto routes :
       {QueueRoutes(), ClusterRoutes(), ExchangeRoutes(), BindingRoutes(), MessageRoutes(),
        ClientRoutes(), AccessRoutes(), UserRoutes(), PermissionRoutes(), HealthRoutes(),
        DefinitionRoutes(), UnavailableRoutes()}) {
    for (const Route& route : routes) {
      std::optional<std::vector<std::string>> names = MatchRoute(route, segments);
      if (!names) continue;
      if (route.method == method) {
        call.names = *std::move(names);
        VARVE_ASSIGN_OR_RETURN(call.body, ReadBody(call.request, route.max_body_bytes));
        return route.handler(call);
      }
      if (allowed.find(route.method) == std::string::npos)
        allowed += StrCat(allowed.empty() ? "" : ", ", route.method == "GET" ? "HEAD, " : "",
                          route.method);
    }
  }
  if (allowed.empty()) return NotFoundAnswer();
  HttpResponse refusal = RefusalAnswer(405, "method_not_allowed", "this path allows " + allowed);
  refusal.headers["Allow"] = allowed;
  return refusal;
}

}  // namespace

absl::Status Backend::NoteSilentBroker(uint32_t node) {
  if (!sealed_) silent_.insert(node);
  if (silent_.contains(node)) return absl::OkStatus();
  return MakeError(Reason::UNAVAILABLE, NodeName(node), " has stopped answering");
}

bool IsManagementPath(std::string_view path) {
  return path == "/api" || path.starts_with(kManagementPrefix);
}

HttpResponse Answer(const HttpRequest& request, std::shared_ptr<Backend> backend) {
  ApiCall call{request, std::move(backend)};
  HttpResult result = Dispatch(call);
  std::vector<std::string> warnings;
  for (const uint32_t node : call.cluster->SealSilentBrokers())
    warnings.push_back(
        StrCat(NodeName(node), " does not answer, so its clients and counts are missing."));
  if (result.ok()) return WithWarnings(*std::move(result), warnings);
  // Only when the missing thing is not the request's own object does RabbitMQ name it.
  const bool creates = request.method == "PUT" || request.method == "POST";
  if (absl::IsNotFound(result.status()) && !creates) return NotFoundAnswer();
  return ErrorAnswer(result.status());
}

HttpResponse ErrorAnswer(const absl::Status& status) {
  const std::string_view reason = MessageOf(status);
  const ErrorInfo& info = InfoOf(ReasonOf(status));
  const int code = info.reason == Reason::INTERNAL_EXCHANGE ? 400 : HttpStatusOf(status);
  // RabbitMQ spells the two in these different ways.
  if (code == 401) return RefusalAnswer(401, "not_authorized", reason);
  if (code == 403 || info.reason == Reason::RESERVED_NAME)
    return RefusalAnswer(401, "not_authorised", reason);
  if (code == 404) return RefusalAnswer(404, "not_found", reason);
  if (code == 413 || code == 429) return RefusalAnswer(code, "bad_request", reason);
  if (code == 422) return RefusalAnswer(422, "outcome_unknown", reason);
  if (code == 500) return RefusalAnswer(500, "internal_server_error", reason);
  if (info.retryable || info.outcome == Outcome::UNKNOWN)
    return RefusalAnswer(503, "service_unavailable", reason);
  return RefusalAnswer(400, "bad_request", reason);
}

}  // namespace varve::server::management
