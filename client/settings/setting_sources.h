// Reads the environment variables and the small files that hold connection settings.
#ifndef VARVE_CLIENT_SETTINGS_SETTING_SOURCES_H_
#define VARVE_CLIENT_SETTINGS_SETTING_SOURCES_H_

#include <cstddef>
#include <string>

#include "varve/status.h"

namespace varve::client {

// The errors of this folder have the command line's reasons: INVALID_REQUEST for a wrong setting,
// and LOCAL_ERROR for a file that cannot be used. The library reports both as INVALID_CONFIG.
Status BadSetting(std::string what, std::string advice);
Status UnusableFile(std::string what, std::string advice);

// Empty if it is not set. A line end, which a file with CRLF leaves behind, is removed.
std::string Environment(const char* name);
// Fails for more than `max_bytes`.
Result<std::string> ReadSettingsFile(const std::string& path, size_t max_bytes);
// The first line of the file.
Result<std::string> ReadPasswordFrom(const std::string& path);

}  // namespace varve::client

#endif  // VARVE_CLIENT_SETTINGS_SETTING_SOURCES_H_
