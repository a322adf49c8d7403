// Reads one profile of an AWS credentials file or configuration file.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_AWS_PROFILE_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_AWS_PROFILE_H_

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"

namespace varve::server {

using AwsProfile = std::map<std::string, std::string>;  // with names in lower case

// The values of the section [NAME] or [profile NAME], which are none if the file lacks it. The text
// may have a byte order mark and any line ends. An error never quotes it, since it holds secrets.
absl::StatusOr<AwsProfile> ParseAwsProfile(std::string_view text, std::string_view name);
// The same for a file. An empty path and a missing file have no values.
absl::StatusOr<AwsProfile> ReadAwsProfile(FileSystem& files, const std::string& path,
                                          std::string_view name);

// `text` without a byte order mark and without the white space around it.
std::string_view TrimFileText(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_AWS_PROFILE_H_
