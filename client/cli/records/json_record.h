// Reads back the records that `varve consume -o jsonl` prints.
#ifndef VARVE_CLIENT_CLI_RECORDS_JSON_RECORD_H_
#define VARVE_CLIENT_CLI_RECORDS_JSON_RECORD_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "varve/record.h"
#include "varve/status.h"

namespace varve::cli {

struct JsonRecord {
  struct Header {
    std::string key;
    std::optional<std::string> value;
  };
  std::optional<std::string> id;  // for --once
  std::optional<uint32_t> partition;
  int64_t timestamp_ms = kTimestampNow;
  std::optional<std::string> key;
  std::optional<std::string> value;
  std::vector<Header> headers;
};

// Parses one line in the form of AppendJson. Only "value" or "value_base64" is required; "topic",
// "offset" and the fields of --decode are ignored. An unknown field is an error, so that a typing
// mistake loses no data. Of a repeated field, the last one counts.
Result<JsonRecord> ParseJsonRecord(std::string_view line);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_JSON_RECORD_H_
