// Parses a line of JSON into the small tree that a record needs.
#ifndef VARVE_CLIENT_CLI_RECORDS_JSON_RECORD_TREE_H_
#define VARVE_CLIENT_CLI_RECORDS_JSON_RECORD_TREE_H_

#include <nlohmann/json.hpp>
#include <string_view>

#include "absl/status/statusor.h"

namespace varve::cli {

// Returns the object that `line` holds. Only "headers" and its elements keep their contents; every
// other array or object in it is empty. A whole tree would take a hundred times the line's size.
// The error's message says why the line is no such object, or which limit it exceeds.
absl::StatusOr<nlohmann::json> ParseJsonRecordTree(std::string_view line);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_JSON_RECORD_TREE_H_
