#include "server/process/security_setup.h"

#include <string>
#include <vector>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/text.h"
#include "common/credentials/password_file.h"
#include "server/config/listener_security.h"
#include "server/process/logging.h"
#include "server/process/token_setup.h"

namespace varve::server {
namespace {

void LogAuditEvent(const AuditEvent& event) {
  const bool change = event.kind == AuditKind::kChange;
  const char* refusal = event.kind == AuditKind::kDenied ? "denied" : "login failed";
  std::vector<LogField> fields = {{"user", event.user},         {"address", event.address},
                                  {"listener", event.listener}, {"action", event.action},
                                  {"detail", event.detail},     {"dropped", event.dropped}};
  if (event.external) fields.emplace_back("external", "true");
  LogAlways(change ? LogLevel::kInfo : LogLevel::kWarn, "audit", change ? "change" : refusal,
            fields);
}

absl::StatusOr<std::string> ReadAdminPassword(const std::string& path, FileSystem& files) {
  const std::string setting = StrCat("security.admin_password_file ", QuoteText(path));
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxPasswordFileBytes);
  if (!text.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, setting,
                     " cannot be read: ", MessageOf(text.status()));
  const absl::StatusOr<PasswordFile> file = ParsePasswordFile(*text);
  if (!file.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, "the password from ", setting, " ",
                     MessageOf(file.status()));
  if (file->has_more_text)
    Log(LogLevel::kWarn, "varved",
        StrCat(setting, " has several lines, and only the first is the password"));
  return file->password;
}

TransportPolicy TransportPolicyOf(const Config& config) {
  const ListenerSecurity main = ListenerSecurity::Main(config);
  TransportPolicy policy{main.requires_tls(), main.requires_certificate()};
  for (const Config::Entry& entry : config.entries()) {
    const std::string_view key = entry.setting->key;
    if (entry.setting->type != SettingType::kAddress || !config.Listens(key) ||
        IsLoopback(config.Address(key).host))
      continue;
    if (!ListenerSecurity::Of(config, key).requires_login()) policy.loopback_only = false;
    if (key == "peer.address") policy.open_peer_port = !main.requires_tls();
  }
  return policy;
}

}  // namespace

absl::Status CheckSecuritySettings(const Config& config, FileSystem& files) {
  if (const std::string& path = config.Text("security.admin_password_file"); !path.empty())
    VARVE_RETURN_IF_ERROR(ReadAdminPassword(path, files).status());
  return CheckTokenSettings(config, files);
}

absl::StatusOr<SecuritySettings> ReadSecuritySettings(const Config& config, FileSystem& files) {
  SecuritySettings options;
  const std::string& mode = config.Text("security.authentication");
  if (mode == "optional") options.mode = AuthenticationMode::kOptional;
  if (mode == "required") options.mode = AuthenticationMode::kRequired;
  if (config.Listens("external.grpc.address") || config.Listens("external.kafka.address")) {
    const ListenerSecurity external = ListenerSecurity::External(config);
    options.external = {external.requires_login(), external.requires_tls(),
                        external.requires_certificate()};
  }
  options.anonymous_acls = config.Text("security.anonymous_rights") == "acls";
  if (!options.anonymous_acls && !config.IsDefault("security.anonymous_rights"))
    Log(LogLevel::kWarn, "varved",
        "security.anonymous_rights: all has no effect from feature level 13 on: in a cluster with "
        "a super user, clients without a login have the rights in 'varve acl list ANONYMOUS'; "
        "remove the setting");
  options.transport = TransportPolicyOf(config);
  options.audit = LogAuditEvent;
  if (const char* key = "security.allow_plaintext_passwords"; !config.IsDefault(key))
    options.plaintext_passwords = config.Flag(key);
  if (const std::string& path = config.Text("security.admin_password_file"); !path.empty()) {
    VARVE_ASSIGN_OR_RETURN(options.admin_password, ReadAdminPassword(path, files));
  }
  VARVE_ASSIGN_OR_RETURN(options.tokens, StartTokenVerifier(config, files));
  return options;
}

}  // namespace varve::server
