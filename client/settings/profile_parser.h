// Parses the YAML of the profiles file.
#ifndef VARVE_CLIENT_SETTINGS_PROFILE_PARSER_H_
#define VARVE_CLIENT_SETTINGS_PROFILE_PARSER_H_

#include <string>

#include "client/settings/profiles.h"

namespace varve::client {

// Errors give the line, and never quote the text, which may be a password. It always fails in a
// build of the library alone that has found no yaml-cpp.
Result<Profiles> ParseProfiles(const std::string& text);

}  // namespace varve::client

#endif  // VARVE_CLIENT_SETTINGS_PROFILE_PARSER_H_
