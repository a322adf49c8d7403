#include "server/process/security_setup.h"

#include <string>
#include <string_view>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

void LogAuditEvent(const AuditEvent& event) {
  const bool change = event.kind == AuditKind::kChange;
  const char* refusal = event.kind == AuditKind::kDenied ? "denied" : "login failed";
  Log(change ? LogLevel::kInfo : LogLevel::kWarn, "audit", change ? "change" : refusal,
      {{"user", event.user},
       {"address", event.address},
       {"listener", event.listener},
       {"action", event.action},
       {"detail", event.detail},
       {"dropped", event.dropped}});
}

absl::StatusOr<std::string> ReadAdminPassword(const std::string& path, FileSystem& files) {
  constexpr size_t kMaxFileBytes = size_t{64} << 10;
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  const std::string setting = StrCat("security.admin_password_file ", QuoteText(path));
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxFileBytes);
  if (!text.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, setting,
                     " cannot be read: ", MessageOf(text.status()));
  std::string_view line = *text;
  if (line.starts_with(kByteOrderMark)) line.remove_prefix(kByteOrderMark.size());
  line = line.substr(0, line.find_first_of("\r\n"));
  if (line.empty() || line.size() > kMaxPasswordBytes || line.find('\0') != std::string_view::npos)
    return MakeError(Reason::CONFIG_FILE_INVALID, "the first line of ", setting,
                     " must be a password of 1 to ", kMaxPasswordBytes,
                     " bytes, in UTF-8 rather than UTF-16");
  return std::string(line);
}

}  // namespace

absl::StatusOr<SecuritySettings> ReadSecuritySettings(const Config& config, FileSystem& files) {
  SecuritySettings options;
  const std::string& mode = config.Text("security.authentication");
  if (mode == "optional") options.mode = AuthenticationMode::kOptional;
  if (mode == "required") options.mode = AuthenticationMode::kRequired;
  options.audit = LogAuditEvent;
  if (const std::string& path = config.Text("security.admin_password_file"); !path.empty()) {
    VARVE_ASSIGN_OR_RETURN(options.admin_password, ReadAdminPassword(path, files));
  }
  return options;
}

}  // namespace varve::server
