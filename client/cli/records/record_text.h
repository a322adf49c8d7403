// RecordText: how `varve consume` and `varve key` show a record.
#ifndef VARVE_CLIENT_CLI_RECORDS_RECORD_TEXT_H_
#define VARVE_CLIENT_CLI_RECORDS_RECORD_TEXT_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/cli/core/command_options.h"
#include "client/cli/core/record_format.h"
#include "client/cli/records/value_decoder.h"

namespace varve::cli {

struct RecordTextOptions {
  std::optional<std::string> format;
  std::string decode;
  bool pretty = false;
};

// Adds --format, --decode and --pretty. `options` must outlive the command.
void AddRecordTextOptions(CLI::App& command, RecordTextOptions& options);
// Returns a usage error for a bad format, or for options that cannot be combined.
Result<RecordFormat> CheckRecordTextOptions(const GlobalOptions& global,
                                            const RecordTextOptions& options);

// Not thread-safe. The client must outlive it.
class RecordText {
 public:
  RecordText(const GlobalOptions& global, const RecordTextOptions& options, RecordFormat format,
             const Client& client);

  // Warns of a value that does not parse.
  void Append(const ReadRecord& record, std::string& out);
  // Call it once, before the text is written. It changes only JSON for a terminal.
  void Finish(std::string& out) const;
  // The last line of --print-position. `line_open`: the output so far ends within a line.
  [[nodiscard]] std::string PositionLine(const LogPosition& position, bool line_open) const;

  [[nodiscard]] bool terminal() const { return terminal_; }
  [[nodiscard]] uint64_t malformed() const { return malformed_; }

 private:
  const RecordFormat format_;
  const bool json_;
  const bool terminal_;
  std::optional<ValueDecoder> decoder_;
  uint64_t malformed_ = 0;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_RECORD_TEXT_H_
