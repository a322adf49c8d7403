// /api/policies, /api/operator-policies and /api/definitions
#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/text.h"
#include "common/definitions/definitions_export.h"
#include "common/definitions/definitions_import.h"
#include "server/listeners/management/listing.h"

namespace varve::server::management {
namespace {

template <bool Operator>
HttpResult GetPolicies(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         call.cluster->Call<v1::ListPoliciesReply>(
                             ListingOf<v1::ListPoliciesRequest>(call.virtual_host())));
  const auto& policies = Operator ? listed.operator_policies() : listed.policies();
  if (call.names.size() == 2) {
    const auto found = std::ranges::find(policies, call.names[1], &v1::Policy::name);
    return found == policies.end() ? NotFoundAnswer() : ObjectAnswer(call, ToJson(*found));
  }
  std::vector<Json> items;
  for (const v1::Policy& policy : policies) items.push_back(ToJson(policy));
  return ListAnswer(call, std::move(items));
}

template <bool Operator>
HttpResult PutPolicy(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  auto request = definitions::ReadPolicy({call.names[0], call.names[1]}, fields);
  VARVE_RETURN_IF_ERROR(fields.status());
  if (Operator) definitions::SelectOperatorPolicy(request);
  VARVE_ASSIGN_OR_RETURN(const auto reply, call.cluster->Call<v1::SetPolicyReply>(request));
  std::vector<std::string> warnings;
  for (const std::string& key : reply.keys_without_effect())
    warnings.push_back(StrCat("The key ", key, " is stored, and has no effect."));
  return WithWarnings(DoneAnswer(reply.created()), warnings);
}

template <bool Operator>
HttpResult RemovePolicy(ApiCall& call) {
  v1::DeletePolicyRequest request;
  request.set_virtual_host(call.names[0]);
  request.set_policy(call.names[1]);
  if (Operator) definitions::SelectOperatorPolicy(request);
  return PerformAndAnswer(call, request);
}

HttpResult GetDefinitions(ApiCall& call) {
  const auto file =
      std::make_shared<definitions::DefinitionsExport>(*call.cluster, call.virtual_host());
  // The export refers to the backend.
  return TextAnswer([cluster = call.cluster, file](std::string& out) { return file->Append(out); });
}

// The part named "file" of a form, as `curl -F file=@definitions.json` sends it.
absl::StatusOr<std::string> FileInForm(std::string_view form) {
  constexpr size_t kMaxDelimiterBytes = 72;
  const std::string delimiter =
      StrCat("\r\n", form.substr(0, std::min(form.find("\r\n"), kMaxDelimiterBytes)));
  while (form.starts_with("--")) {
    const size_t body = form.find("\r\n\r\n");
    const size_t end = form.find(delimiter, body == std::string_view::npos ? body : body + 4);
    if (end == std::string_view::npos) break;
    if (form.substr(0, body).find(" name=\"file\"") != std::string_view::npos)
      return std::string(form.substr(body + 4, end - body - 4));
    form.remove_prefix(end + 2);
  }
  return MakeError(Reason::INVALID_REQUEST, "the form has no complete part named \"file\"");
}

HttpResult PostDefinitions(ApiCall& call) {
  if (call.request.caller.Header("content-type").starts_with("multipart/form-data")) {
    VARVE_ASSIGN_OR_RETURN(call.body, FileInForm(call.body));
  }
  const absl::Status held = call.cluster->Hold(definitions::MemoryOfParsing(call.body));
  if (ReasonOf(held) == Reason::REQUEST_TOO_LARGE)
    return MakeError(ReasonOf(held), MessageOf(held), "; use 'varve definitions import'");
  VARVE_RETURN_IF_ERROR(held);
  if (!call.names.empty())  // Unlike the command line, RabbitMQ does not create the virtual host.
    VARVE_RETURN_IF_ERROR(
        call.cluster->Perform(ListingOf<v1::ListPoliciesRequest>(call.virtual_host())));
  const definitions::ImportOptions options{
      .virtual_host = call.virtual_host(),
      .dry_run = call.request.query.contains("dry_run") && call.Parameter("dry_run") != "false",
      .regrant = call.Parameter("regrant") == "true"};
  VARVE_ASSIGN_OR_RETURN(
      const definitions::ImportReport report,
      definitions::ImportDefinitions(*call.cluster, std::move(call.body), options));
  if (report.omissions.empty() && report.warnings.empty() && !report.dry_run) return DoneAnswer();
  return JsonAnswer(ToJson(report));
}

constexpr Route kDefinitionRoutes[] = {{"GET", "policies", GetPolicies<false>},
                                       {"GET", "policies/*", GetPolicies<false>},
                                       {"GET", "policies/*/*", GetPolicies<false>},
                                       {"PUT", "policies/*/*", PutPolicy<false>},
                                       {"DELETE", "policies/*/*", RemovePolicy<false>},
                                       {"GET", "operator-policies", GetPolicies<true>},
                                       {"GET", "operator-policies/*", GetPolicies<true>},
                                       {"GET", "operator-policies/*/*", GetPolicies<true>},
                                       {"PUT", "operator-policies/*/*", PutPolicy<true>},
                                       {"DELETE", "operator-policies/*/*", RemovePolicy<true>},
                                       {"GET", "definitions", GetDefinitions},
                                       {"GET", "definitions/*", GetDefinitions},
                                       {"POST", "definitions", PostDefinitions, kMaxUploadBytes},
                                       {"POST", "definitions/*", PostDefinitions, kMaxUploadBytes}};

}  // namespace

std::span<const Route> DefinitionRoutes() { return kDefinitionRoutes; }

}  // namespace varve::server::management
