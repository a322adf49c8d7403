#include "server/object_storage/s3/s3_options.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/http/oidc_discovery.h"
#include "common/http/url.h"
#include "common/object_store/object_store.h"
#include "server/object_storage/s3/aws_profile.h"
#include "server/object_storage/s3/s3_responses.h"

namespace varve::server {
namespace {

constexpr Reason kBadSetting = Reason::CONFIG_FILE_INVALID;
constexpr size_t kMaxS3KeyBytes = 1024;

bool HasOnlyAlnumAnd(std::string_view text, std::string_view others) {
  return std::all_of(text.begin(), text.end(), [&](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           others.find(c) != std::string_view::npos;
  });
}

std::string FirstGiven(std::initializer_list<std::string> values) {
  for (const std::string& value : values)
    if (!value.empty()) return value;
  return {};
}

// A secret that was pasted from a file often ends with a line end.
std::string Variable(const ObjectStoreSettings& settings, const std::string& name) {
  const auto found = settings.environment.find(name);
  return std::string(found == settings.environment.end() ? "" : TrimFileText(found->second));
}

absl::Status SplitS3Url(std::string_view url, S3Options& options) {
  std::string_view rest = url.substr(std::string_view("s3://").size());
  while (rest.ends_with('/')) rest.remove_suffix(1);
  options.url = StrCat("s3://", rest);
  options.bucket = rest.substr(0, rest.find('/'));
  if (options.bucket.size() < 3 || options.bucket.size() > 255 ||
      !HasOnlyAlnumAnd(options.bucket, "-._"))
    return MakeError(kBadSetting,
                     "object_store.url must be s3://BUCKET/PREFIX, without a port or a login; the "
                     "server's address belongs in object_store.endpoint");
  if (rest.size() == options.bucket.size()) return absl::OkStatus();
  options.prefix = StrCat(rest.substr(options.bucket.size() + 1), "/");
  const std::string path = "/" + options.prefix;
  if (path.size() > kMaxS3KeyBytes - kMaxObjectKeyBytes || EscapeText(path) != path ||
      path.find("//") != std::string::npos || path.find("/./") != std::string::npos ||
      path.find("/../") != std::string::npos || path.find('?') != std::string::npos)
    return MakeError(kBadSetting, "the prefix in object_store.url must have less than ",
                     kMaxS3KeyBytes - kMaxObjectKeyBytes,
                     " bytes, no \"?\", and no part that is empty, \".\" or \"..\"");
  return absl::OkStatus();
}

// Returns the scheme and the host. An error does not quote the URL, which may hold a login.
absl::StatusOr<std::pair<std::string, std::string>> SplitEndpoint(std::string_view url,
                                                                  std::string_view name) {
  const absl::StatusOr<Url> parts = ParseUrl(url);
  if (!parts.ok() || !parts->is_http() || parts->path != "/" || !HasOnlyAlnumAnd(url, "-._:[]/"))
    return MakeError(kBadSetting, name,
                     " must be https://HOST[:PORT] or http://HOST[:PORT], without a path or login");
  std::string host = absl::AsciiStrToLower(parts->host);
  if (host.find(':') != std::string::npos) host = "[" + host + "]";
  if (parts->port && *parts->port != (parts->scheme == "http" ? 80 : 443))
    host += StrCat(":", *parts->port);
  return std::pair(parts->scheme + "://", host);
}

std::string AwsEndpoint(std::string_view service, std::string_view region) {
  return StrCat("https://", service, ".", region, ".amazonaws.com",
                region.starts_with("cn-") ? ".cn" : "");
}

// Plain HTTP may lead only to this machine, or to the agents of ECS and of EKS Pod Identity.
bool IsContainerServiceUrl(std::string_view url) {
  for (const char* agent :
       {"http://169.254.170.2/", "http://169.254.170.23/", "http://[fd00:ec2::23]/"})
    if (url.starts_with(agent)) return IsHeaderWord(url);
  return IsProtectedUrl(url);
}

RoleService ContainerService(const ObjectStoreSettings& settings) {
  const std::string path = Variable(settings, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  RoleService service{.kind = RoleService::Kind::kContainer,
                      .url = path.empty() ? Variable(settings, "AWS_CONTAINER_CREDENTIALS_FULL_URI")
                                          : "http://169.254.170.2" + path,
                      .token = Variable(settings, "AWS_CONTAINER_AUTHORIZATION_TOKEN"),
                      .token_file = Variable(settings, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")};
  if (service.url.empty()) return {};
  if (!path.empty() && !(path.starts_with('/') && IsHeaderWord(path)))
    service.problem =
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must be a path that begins with \"/\"";
  else if (!IsContainerServiceUrl(service.url))
    service.problem =
        "AWS_CONTAINER_CREDENTIALS_FULL_URI must be an https URL, or an http URL of a loopback "
        "address or of the agent of ECS or EKS, without a login";
  return service;
}

RoleService InstanceService(const ObjectStoreSettings& settings, AwsProfile profile, bool aws) {
  const auto given = [&](const std::string& name) {
    return FirstGiven({Variable(settings, "AWS_" + absl::AsciiStrToUpper(name)), profile[name]});
  };
  const std::string endpoint = given("ec2_metadata_service_endpoint");
  if (absl::AsciiStrToLower(Variable(settings, "AWS_EC2_METADATA_DISABLED")) == "true" ||
      (!aws && endpoint.empty()))
    return {};
  RoleService service{.kind = RoleService::Kind::kInstance};
  const std::string mode = absl::AsciiStrToLower(given("ec2_metadata_service_endpoint_mode"));
  const auto parts = SplitEndpoint(
      FirstGiven({endpoint, mode == "ipv6" ? "http://[fd00:ec2::254]" : "http://169.254.169.254"}),
      "AWS_EC2_METADATA_SERVICE_ENDPOINT");
  int seconds = 0;
  if (!parts.ok()) {
    service.problem = MessageOf(parts.status());
  } else if (!mode.empty() && mode != "ipv4" && mode != "ipv6") {
    service.problem = "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE must be IPv4 or IPv6";
  } else if (!absl::SimpleAtoi(FirstGiven({given("metadata_service_timeout"), "2"}), &seconds) ||
             seconds < 1 || seconds > 60) {
    service.problem = "AWS_METADATA_SERVICE_TIMEOUT must be from 1 to 60 seconds";
  } else {
    service.url = parts->first + parts->second;
    service.timeout = seconds * kSecond;
  }
  return service;
}

// The role must not stand in for a file or a profile that the operator named.
void ResolveRoleService(const ObjectStoreSettings& settings, FileSystem& files, bool aws,
                        CredentialSources& sources) {
  if (!settings.credentials_file.empty()) return;
  // The credential provider reports a file that cannot be read.
  const auto profile = [&](const std::string& path) {
    return ReadAwsProfile(files, path, sources.profile).value_or(AwsProfile());
  };
  const AwsProfile configured = profile(sources.config_file);
  if (sources.profile != "default" && configured.empty() &&
      profile(sources.credentials_file).empty())
    return;
  sources.role_service = ContainerService(settings);
  if (sources.role_service.kind == RoleService::Kind::kNone)
    sources.role_service = InstanceService(settings, configured, aws);
}

absl::Status ResolveEndpoints(const ObjectStoreSettings& settings, FileSystem& files,
                              S3Options& options) {
  const std::string shared = Variable(settings, "AWS_ENDPOINT_URL");
  const std::string given =
      FirstGiven({settings.endpoint, Variable(settings, "AWS_ENDPOINT_URL_S3"), shared});
  const std::string endpoint = FirstGiven({given, AwsEndpoint("s3", options.region)});
  VARVE_ASSIGN_OR_RETURN(
      std::tie(options.scheme, options.host),
      SplitEndpoint(endpoint, settings.endpoint.empty() ? "AWS_ENDPOINT_URL or AWS_ENDPOINT_URL_S3"
                                                        : "object_store.endpoint"));
  const bool aws = IsAmazonS3Host(options.host);
  // A certificate for *.HOST does not cover a bucket with a dot in its name.
  const bool fits_host = HasOnlyAlnumAnd(options.bucket, "-") &&
                         options.bucket == absl::AsciiStrToLower(options.bucket);
  if (settings.addressing == "virtual" ||
      (settings.addressing == "auto" && given.empty() && fits_host))
    options.host = StrCat(options.bucket, ".", options.host);
  else
    options.bucket_path = StrCat("/", options.bucket);
  // Other servers exchange tokens themselves, and a token that is meant for them must not go to
  // AWS.
  const std::string named = Variable(settings, "AWS_ENDPOINT_URL_STS");
  const std::string service =
      FirstGiven({named, aws ? AwsEndpoint("sts", options.region) : shared, endpoint});
  VARVE_ASSIGN_OR_RETURN(const auto parts, SplitEndpoint(service, "AWS_ENDPOINT_URL_STS"));
  options.credentials.token_service = StrCat(parts.first, parts.second, "/");
  options.credentials.token_service_is_store = !aws && named.empty();
  ResolveRoleService(settings, files, aws, options.credentials);
  return absl::OkStatus();
}

absl::StatusOr<CredentialSources> ResolveCredentials(const ObjectStoreSettings& settings) {
  const auto variable = [&](const std::string& name) { return Variable(settings, name); };
  const auto in_home = [home = variable("HOME")](std::string_view name) {
    return home.empty() ? home : JoinPath(home, name);
  };
  CredentialSources sources{
      .profile = FirstGiven({variable("AWS_PROFILE"), "default"}),
      .credentials_file =
          FirstGiven({settings.credentials_file, variable("AWS_SHARED_CREDENTIALS_FILE"),
                      in_home(".aws/credentials")}),
      .config_file = FirstGiven({variable("AWS_CONFIG_FILE"), in_home(".aws/config")})};
  if (!settings.credentials_file.empty()) return sources;
  sources.key_id = variable("AWS_ACCESS_KEY_ID");
  sources.secret = variable("AWS_SECRET_ACCESS_KEY");
  sources.session_token = variable("AWS_SESSION_TOKEN");
  if (sources.key_id.empty() != sources.secret.empty())
    return MakeError(kBadSetting,
                     "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither");
  sources.token_file = variable("AWS_WEB_IDENTITY_TOKEN_FILE");
  sources.role = variable("AWS_ROLE_ARN");
  sources.session_name = FirstGiven({variable("AWS_ROLE_SESSION_NAME"), "varve"});
  return sources;
}

absl::Status ResolveEncryption(const ObjectStoreSettings& settings, S3Options& options) {
  if (settings.encryption != "default")
    options.put_headers["x-amz-server-side-encryption"] =
        settings.encryption == "kms" ? "aws:kms" : "AES256";
  if (settings.kms_key.empty()) return absl::OkStatus();
  if (settings.encryption != "kms")
    return MakeError(kBadSetting,
                     "object_store.kms_key requires object_store.encryption to be kms");
  if (!IsHeaderWord(settings.kms_key))
    return MakeError(kBadSetting, "object_store.kms_key must be a key's id, alias or ARN");
  options.put_headers["x-amz-server-side-encryption-aws-kms-key-id"] = settings.kms_key;
  return absl::OkStatus();
}

absl::Status CheckAuthorityFile(FileSystem& files, const std::string& path) {
  if (path.empty()) return absl::OkStatus();
  const absl::StatusOr<std::string> pem = ReadWholeFile(files, path, size_t{4} << 20);
  if (pem.ok() && pem->find("CERTIFICATE-----") != std::string::npos) return absl::OkStatus();
  return MakeError(kBadSetting, "the file ", QuoteText(path),
                   " of object_store.ca or AWS_CA_BUNDLE",
                   pem.ok() ? " holds no certificate in PEM format" : " cannot be read: ",
                   MessageOf(pem.status()));
}

}  // namespace

// The name is [...]s3[-VARIANT][.dualstack][.REGION][.vpce].amazonaws.com[.cn].
bool IsAmazonS3Host(std::string_view host) {
  const auto drop = [&host](std::string_view suffix) {
    const bool found = host.ends_with(suffix);
    if (found) host.remove_suffix(suffix.size());
    return found;
  };
  const auto last_label = [&host] { return host.substr(host.rfind('.') + 1); };
  const auto names_s3 = [&] { return last_label() == "s3" || last_label().starts_with("s3-"); };
  host = host.substr(0, host.find(':'));
  if (!drop(".amazonaws.com") && !drop(".amazonaws.com.cn")) return false;
  drop(".vpce");
  if (names_s3()) return true;
  const bool region = std::ranges::count(last_label(), '-') >= 2;
  if (!region || !drop(StrCat(".", last_label()))) return false;
  drop(".dualstack");
  return names_s3();
}

absl::StatusOr<S3Options> ResolveS3Options(const ObjectStoreSettings& settings, FileSystem& files) {
  S3Options options;
  options.timeout = settings.timeout;
  VARVE_RETURN_IF_ERROR(SplitS3Url(settings.url, options));
  VARVE_ASSIGN_OR_RETURN(options.credentials, ResolveCredentials(settings));
  options.region = FirstGiven({settings.region, Variable(settings, "AWS_REGION"),
                               Variable(settings, "AWS_DEFAULT_REGION")});
  CredentialSources& sources = options.credentials;
  if (options.region.empty()) {
    VARVE_ASSIGN_OR_RETURN(AwsProfile profile,
                           ReadAwsProfile(files, sources.config_file, sources.profile));
    options.region = FirstGiven({profile["region"], "us-east-1"});
  }
  // A key in the configuration file must not stand in for a file that the operator named.
  if (!settings.credentials_file.empty()) sources.config_file.clear();
  if (!HasOnlyAlnumAnd(options.region, "-_"))
    return MakeError(kBadSetting, "the object store's region ", QuoteText(options.region),
                     " is not a name such as eu-west-1");
  VARVE_RETURN_IF_ERROR(ResolveEndpoints(settings, files, options));
  VARVE_RETURN_IF_ERROR(ResolveEncryption(settings, options));
  options.ca = FirstGiven({settings.ca, Variable(settings, "AWS_CA_BUNDLE")});
  VARVE_RETURN_IF_ERROR(CheckAuthorityFile(files, options.ca));
  return options;
}

}  // namespace varve::server
