#include "server/listeners/management/route.h"

#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "server/listeners/management/columns.h"

namespace varve::server::management {
namespace {

constexpr size_t kTextPartBytes = 256 * limits::kKiB;
constexpr size_t kMaxWarningBytes = 2048;

absl::StatusOr<std::string> NextTextPart(TextSource& source) {
  std::string part;
  while (source && part.size() < kTextPartBytes) {
    VARVE_ASSIGN_OR_RETURN(const bool more, source(part));
    if (!more) source = nullptr;
  }
  return part;
}

}  // namespace

std::string ApiCall::Parameter(const std::string& name) const {
  const auto found = request.query.find(name);
  return found == request.query.end() ? "" : found->second;
}

absl::StatusOr<Json> ApiCall::TakeJson() {
  if (body.empty()) return Json::object();
  // The text, the parser's buffer, the value, the request and its serialised form
  VARVE_RETURN_IF_ERROR(cluster->Hold(5 * body.size()));
  VARVE_ASSIGN_OR_RETURN(const std::string text, DecodeText(std::move(body)));
  return definitions::ParseJsonObject(text);
}

HttpResponse JsonAnswer(const Json& json, int status) {
  return {.status = status, .content_type = "application/json", .body = definitions::Dump(json)};
}

HttpResponse ObjectAnswer(const ApiCall& call, Json json) {
  return JsonAnswer(Columns(call.Parameter("columns")).Select(std::move(json)));
}

HttpResponse RefusalAnswer(int status, std::string_view error, std::string_view reason) {
  return JsonAnswer({{"error", error}, {"reason", reason}}, status);
}

HttpResponse NotFoundAnswer() { return RefusalAnswer(404, "Object Not Found", "Not Found"); }

HttpResponse DoneAnswer(bool created) {
  return {.status = created ? 201 : 204, .content_type = "application/json"};
}

HttpResult PerformAndAnswer(ApiCall& call, const google::protobuf::Message& request) {
  VARVE_RETURN_IF_ERROR(call.cluster->Perform(request));
  return DoneAnswer();
}

HttpResponse WithWarnings(HttpResponse response, const std::vector<std::string>& sentences) {
  if (sentences.empty()) return response;
  std::string& header = response.headers["Varve-Warning"];
  header +=
      (header.empty() ? "" : " ") + EscapeText(absl::StrJoin(sentences, " "), kMaxWarningBytes);
  return response;
}

HttpResult TextAnswer(TextSource source) {
  HttpResponse response{.content_type = "application/json"};
  VARVE_ASSIGN_OR_RETURN(response.body, NextTextPart(source));
  if (source)
    response.next_part = [source = std::move(source)]() mutable { return NextTextPart(source); };
  return response;
}

std::string NodeName(uint32_t node) { return StrCat("varve@", node); }

}  // namespace varve::server::management
