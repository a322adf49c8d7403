#include "client/settings/setting_sources.h"

#include <cstdlib>
#include <utility>

#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/credentials/local_file.h"
#include "common/credentials/password_file.h"

namespace varve::client {
namespace {

Status SettingsError(const char* reason, std::string what, std::string advice) {
  return Status({.reason = reason,
                 .message = std::move(what),
                 .advice = std::move(advice),
                 .outcome = RequestOutcome::kNotApplied});
}

}  // namespace

Status BadSetting(std::string what, std::string advice) {
  return SettingsError("INVALID_REQUEST", std::move(what), std::move(advice));
}

Status UnusableFile(std::string what, std::string advice) {
  return SettingsError("LOCAL_ERROR", std::move(what), std::move(advice));
}

std::string Environment(const char* name) {
  const char* found = std::getenv(name);
  std::string value = found != nullptr ? found : "";
  while (value.ends_with('\r') || value.ends_with('\n')) value.pop_back();
  return value;
}

Result<std::string> ReadSettingsFile(const std::string& path, size_t max_bytes) {
  absl::StatusOr<std::string> bytes = ReadLocalFile(path, max_bytes);
  if (bytes.ok()) return *std::move(bytes);
  if (absl::IsResourceExhausted(bytes.status()))
    return BadSetting(StrCat(path, " has more than ", max_bytes / 1024, " KiB"),
                      "Check that it is the right file.");
  return UnusableFile(StrCat("cannot open ", path, ": ", MessageOf(bytes.status())),
                      "Check the file's name and permissions.");
}

Result<std::string> ReadPasswordFrom(const std::string& path) {
  const Result<std::string> text = ReadSettingsFile(path, kMaxPasswordFileBytes);
  if (!text.ok()) return text.status();
  const absl::StatusOr<PasswordFile> file = ParsePasswordFile(*text);
  if (file.ok()) return file->password;
  return BadSetting(StrCat("the password from ", path, " ", MessageOf(file.status())),
                    "Give one line of UTF-8 with the password.");
}

}  // namespace varve::client
