// Any text as what a user gives the command line. The input's first line names the parser.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/position.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/record_format.h"
#include "client/cli/hosts/cluster_spec.h"
#include "client/cli/move/source_address.h"
#include "client/cli/records/json_record.h"
#include "common/base/check.h"
#include "tests/fuzz/named_parsers.h"

namespace varve::cli {
namespace {

// Returns whether the status is OK. Every other one must be a usage error.
bool Accepted(const Status& status) {
  VARVE_CHECK(status.ok() || ExitCodeOf(status) == kExitUsage, status.ToString());
  return status.ok();
}

void CheckPosition(const std::string& text) {
  if (const Result<LogPosition> whole = LogPosition::Parse(text); whole.ok())
    VARVE_CHECK(whole->offset >= 0 && *LogPosition::Parse(whole->ToString()) == *whole);
  const Result<FromPosition> from = ParseWholePosition(text, 1'700'000'000'000);
  if (!Accepted(from.status())) return;
  VARVE_CHECK(from->records_before_end >= 0);
  // An option that cannot check a whole position must not take it for an offset.
  VARVE_CHECK(Accepted(ParsePosition(text, 1'700'000'000'000).status()) != from->whole.has_value());
}

void CheckTime(const std::string& text) {
  const Result<int64_t> time = ParseTime(text);
  if (!Accepted(time.status())) return;
  // A time zone can move a time out of the years that RFC 3339 can write.
  constexpr int64_t kYear10000 = 253'402'300'800'000;
  if (*time < 0 || *time >= kYear10000) return;
  const Result<int64_t> again = ParseTime(FormatTime(*time));
  VARVE_CHECK(again.ok() && *again == *time, FormatTime(*time));
}

// A record cannot add control characters to what a terminal gets.
void CheckFormat(const std::string& text) {
  const Result<RecordFormat> format = RecordFormat::Parse(text);
  if (!Accepted(format.status())) return;
  const auto escapes_with = [&](const std::string& bytes) {
    ReadRecord record{.topic = "t", .key = bytes, .value = bytes};
    record.headers.Add(bytes, bytes);
    std::string out;
    format->Append(record, out, /*escape=*/true);
    return std::ranges::count(out, '\x1b');
  };
  VARVE_CHECK(escapes_with('\x1b' + text) == escapes_with(""));
}

std::string PrintedAsJson(const JsonRecord& parsed) {
  ReadRecord record{.topic = "t",
                    .partition = parsed.partition.value_or(0),
                    .timestamp_ms = parsed.timestamp_ms == kTimestampNow ? 0 : parsed.timestamp_ms};
  if (parsed.key) record.key = *parsed.key;
  if (parsed.value) record.value = *parsed.value;
  for (const JsonRecord::Header& header : parsed.headers)
    record.headers.Add(header.key, header.value ? OptionalBytes(*header.value) : OptionalBytes());
  std::string line;
  AppendJson(record, line);
  return line;
}

void CheckJsonRoundTrip(const JsonRecord& record) {
  const std::string line = PrintedAsJson(record);
  const Result<JsonRecord> again = ParseJsonRecord(line);
  VARVE_CHECK(again.ok(), again.status().ToString());
  VARVE_CHECK(again->key == record.key && again->value == record.value &&
              PrintedAsJson(*again) == line);
}

// `varve produce` reads back what `varve consume` prints, whatever bytes the record has.
void CheckJsonRecord(const std::string& text) {
  const Result<JsonRecord> parsed = ParseJsonRecord(text);
  if (Accepted(parsed.status())) CheckJsonRoundTrip(*parsed);
  JsonRecord raw;
  raw.key = raw.value = text;
  raw.headers = {{"h", text}};
  CheckJsonRoundTrip(raw);
}

// No error quotes the URL's password.
void CheckAmqpUrl(const std::string& text) {
  constexpr std::string_view kPassword = "7c41e9d0b5a2f683";
  for (const std::string& url : {text, "amqp://ann:" + std::string(kPassword) + text}) {
    const Result<SourceAddress> address = ParseSourceUrl(url);
    if (Accepted(address.status())) {
      VARVE_CHECK(!address->host.empty() && address->port != 0, url);
    } else {
      VARVE_CHECK(address.status().ToString().find(kPassword) == std::string::npos);
    }
  }
}

void CheckClusterSpec(const std::string& text) {
  const Result<ClusterSpec> spec = ParseSpec(text);
  if (!Accepted(spec.status())) return;
  const Result<ClusterSpec> again = ParseSpec(FormatSpec(*spec));
  VARVE_CHECK(again.ok(), again.status().ToString());
  VARVE_CHECK(again->settings == spec->settings && FormatSpec(*again) == FormatSpec(*spec));
}

constexpr NamedParser kParsers[] = {
    {"position", CheckPosition}, {"time", CheckTime},   {"format", CheckFormat},
    {"json", CheckJsonRecord},   {"url", CheckAmqpUrl}, {"cluster", CheckClusterSpec},
};

}  // namespace
}  // namespace varve::cli

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::CheckNamedParser(varve::cli::kParsers, data, size);
  return 0;
}
