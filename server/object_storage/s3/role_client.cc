#include "server/object_storage/s3/role_client.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/env/read_text_file.h"
#include "common/http/redaction.h"
#include "common/http/url.h"
#include "server/object_storage/s3/aws_profile.h"

namespace varve::server {
namespace {

constexpr size_t kMaxRoleBytes = size_t{64} << 10;  // of a token file, and of an answer
constexpr std::string_view kMetadataService = "the instance metadata service";

absl::Status ServiceUnreachable(const absl::Status& why, std::string_view secret = {}) {
  return NoCredentials(
      IsCertificateFailure(why) ? StoreFault::kCertificate : StoreFault::kUnreachable,
      HideSecrets(MessageOf(why), {secret}));
}

absl::Status ServiceRefused(std::string_view what, const S3Refusal& refusal) {
  const StoreFault fault = FaultOfRefusal(refusal);
  const bool passing = fault == StoreFault::kUnreachable || fault == StoreFault::kThrottled;
  return NoCredentials(passing ? fault : StoreFault::kCredentials,
                       StrCat(what, " (", DescribeRefusal(refusal), ")"));
}

// Other servers' roles have no account of twelve digits: "arn:minio:iam:::role/NAME".
bool IsRoleOfAwsAccount(const std::string& role) {
  const std::vector<std::string> parts = absl::StrSplit(role, ':');
  return role.starts_with("arn:aws") && parts.size() > 5 && parts[4].size() == 12 &&
         parts[4].find_first_not_of("0123456789") == std::string::npos;
}

// A service may also report an error with status 200.
absl::StatusOr<RoleSession> SessionIn(const HttpClientResponse& response, std::string_view service,
                                      const std::string& origin,
                                      std::initializer_list<std::string_view> secrets) {
  std::optional<RoleSession> session = DecodeRoleDocument(response.body);
  if (response.status != 200 || !session.has_value())
    return ServiceRefused(StrCat(service, " gave no key for ", origin),
                          DecodeRefusal(response, secrets));
  session->credentials.origin = origin;
  return *std::move(session);
}

}  // namespace

absl::Status NoCredentials(StoreFault fault, std::string_view cause) {
  return StoreError(fault, StrCat("the object store has no credentials: ", cause));
}

// Kubernetes replaces these files, so each call reads them again.
absl::StatusOr<std::string> RoleClient::ReadTokenFile(const std::string& path,
                                                      std::string_view variable) {
  if (path.starts_with("eyJ"))  // The next error would quote it.
    return WrongCredentials(variable, " must be a file name, not the token itself");
  const auto text = ReadTextFile(files_, path, kMaxRoleBytes);
  if (!text.ok()) return WrongCredentials(variable, " cannot be read: ", MessageOf(text.status()));
  return std::string(TrimFileText(*text));
}

absl::StatusOr<RoleSession> RoleClient::AssumeRole() {
  VARVE_ASSIGN_OR_RETURN(const std::string token,
                         ReadTokenFile(sources_.token_file, "AWS_WEB_IDENTITY_TOKEN_FILE"));
  // Whoever gets such a token can take the role at AWS.
  if (sources_.token_service_is_store &&
      (IsTokenForAws(token) || IsRoleOfAwsAccount(sources_.role)))
    return WrongCredentials(
        "the web identity token is meant for AWS, so the broker does not send it to ",
        sources_.token_service,
        "; set object_store.credentials_file, or name the token service in AWS_ENDPOINT_URL_STS");
  QueryParameters form{{"Action", "AssumeRoleWithWebIdentity"},
                       {"Version", "2011-06-15"},
                       {"RoleSessionName", sources_.session_name},
                       {"WebIdentityToken", token}};
  if (!sources_.role.empty()) form["RoleArn"] = sources_.role;
  const auto response =
      http_.Send({.method = "POST",
                  .url = sources_.token_service,
                  .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                  .body = CanonicalQuery(form),
                  .timeout = 10 * kSecond});
  if (!response.ok()) return ServiceUnreachable(response.status());
  const std::string origin = StrCat("the web identity token for role ", QuoteText(sources_.role));
  if (response->status != 200)
    return ServiceRefused(StrCat(sources_.token_service, " refused ", origin),
                          DecodeRefusal(*response, {token, PercentEncoded(token)}));
  std::optional<RoleSession> session = DecodeRoleSession(response->body);
  if (!session.has_value())
    return WrongCredentials(sources_.token_service, " sent a malformed answer to ", origin);
  session->credentials.origin = origin;
  return *std::move(session);
}

absl::StatusOr<RoleSession> RoleClient::AskRoleService() {
  const RoleService& service = sources_.role_service;
  if (!service.problem.empty()) return WrongCredentials(service.problem);
  return service.kind == RoleService::Kind::kContainer ? AskContainerAgent()
                                                       : AskInstanceMetadata();
}

absl::StatusOr<RoleSession> RoleClient::AskContainerAgent() {
  const RoleService& service = sources_.role_service;
  std::string token = service.token;
  if (!service.token_file.empty()) {
    VARVE_ASSIGN_OR_RETURN(
        token, ReadTokenFile(service.token_file, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"));
  }
  if (!std::ranges::all_of(token, [](char c) { return c >= ' ' && c <= '~'; }))
    return WrongCredentials("the container's authorization token must be one line of ASCII");
  // The agent of EKS Pod Identity calls AWS before it answers.
  HttpClientRequest request{
      .url = service.url, .timeout = 10 * kSecond, .max_response_bytes = kMaxRoleBytes};
  if (!token.empty()) request.headers["authorization"] = token;
  // With ECS, the last part of the path is all that it takes to get the task's key.
  const std::string_view url = service.url;
  const std::string_view task =
      url.find("/v2/credentials/") == std::string::npos ? "" : url.substr(url.rfind('/') + 1);
  const auto response = http_.Send(request);
  if (!response.ok()) return ServiceUnreachable(response.status(), task);
  return SessionIn(*response, "the container's credential agent", "the container's role",
                   {token, task});
}

// A machine outside of EC2 never answers, but one that is booting may not answer yet. So silence
// is always retried, and until the first answer its error has the advice for a lasting one.
absl::StatusOr<std::string> RoleClient::OpenMetadataSession() {
  const RoleService& service = sources_.role_service;
  auto response = http_.Send({.method = "PUT",
                              .url = service.url + "/latest/api/token",
                              .headers = {{"x-aws-ec2-metadata-token-ttl-seconds", "300"}},
                              .timeout = service.timeout,
                              .max_response_bytes = kMaxRoleBytes});
  if (!response.ok() && !metadata_has_answered_.load())
    return NoCredentials(
        StoreFault::kUnreachable,
        StrCat("no variable or file has a key, and ", kMetadataService, " does not answer (",
               MessageOf(response.status()),
               "); set object_store.credentials_file or, for a container on EC2, raise the "
               "instance's hop limit for metadata to 2"));
  if (!response.ok()) return ServiceUnreachable(response.status());
  metadata_has_answered_.store(true);
  const std::string_view token = TrimFileText(response->body);
  if (response->status == 200 && !token.empty() && IsHeaderWord(token)) return std::string(token);
  return ServiceRefused(StrCat(kMetadataService, " is turned off or gave no IMDSv2 token"),
                        DecodeRefusal(*response));
}

absl::StatusOr<RoleSession> RoleClient::AskInstanceMetadata() {
  VARVE_ASSIGN_OR_RETURN(const std::string token, OpenMetadataSession());
  HttpClientRequest request{
      .url = sources_.role_service.url + "/latest/meta-data/iam/security-credentials/",
      .headers = {{"x-aws-ec2-metadata-token", token}},
      .timeout = sources_.role_service.timeout,
      .max_response_bytes = kMaxRoleBytes};
  const auto roles = http_.Send(request);
  if (!roles.ok()) return ServiceUnreachable(roles.status());
  const std::string_view role =
      TrimFileText(std::string_view(roles->body).substr(0, roles->body.find('\n')));
  if (roles->status == 404 || (roles->status == 200 && role.empty()))
    return WrongCredentials(
        "no variable or file has a key, and the EC2 instance has no role; attach an instance "
        "profile, or set object_store.credentials_file");
  if (roles->status != 200 || !IsHeaderWord(role) ||
      role.find_first_of("/?#") != std::string_view::npos)
    return ServiceRefused(StrCat(kMetadataService, " named no role"),
                          DecodeRefusal(*roles, {token}));
  request.url += role;
  const auto response = http_.Send(request);
  if (!response.ok()) return ServiceUnreachable(response.status());
  return SessionIn(*response, kMetadataService, StrCat("the instance's role ", QuoteText(role)),
                   {token});
}

}  // namespace varve::server
