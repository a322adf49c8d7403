// Parses YAML text as editors save it, with errors that name the line and the likely cause.
#ifndef VARVE_SERVER_CONFIG_YAML_DOCUMENT_H_
#define VARVE_SERVER_CONFIG_YAML_DOCUMENT_H_

#include <yaml-cpp/yaml.h>

#include <string>

#include "absl/status/statusor.h"

namespace varve::server {

// The one document of the file `name`, or a null node if it has none. Empty documents do not count.
// Fails with CONFIG_FILE_INVALID and never throws.
absl::StatusOr<YAML::Node> LoadYamlDocument(const std::string& name, const std::string& bytes);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONFIG_YAML_DOCUMENT_H_
