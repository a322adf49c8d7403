#include "client/cli/records/record_text.h"

#include <unistd.h>

#include <utility>

#include "client/cli/core/terminal.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

constexpr char kValueLineFormat[] = "%v\\n";

}  // namespace

void AddRecordTextOptions(CLI::App& command, RecordTextOptions& options) {
  AddOptional(command, "-f,--format", "FORMAT", options.format,
              "%k key, %v value, %h headers, %t topic, %p partition, %o offset, %T timestamp in "
              "ms, %D timestamp, %K and %V lengths, \\n \\t \\xHH")
      ->default_str(kValueLineFormat);
  AddValue(command, "--decode", "FORMAT", options.decode,
           "Show values readably, and warn of those that do not parse")
      ->check(CLI::IsMember({"auto", "json", "msgpack", "hex"}));
  command.add_flag("--pretty", options.pretty,
                   "With --decode: indent values, as is the default on a terminal");
}

Result<RecordFormat> CheckRecordTextOptions(const GlobalOptions& global,
                                            const RecordTextOptions& options) {
  const bool json = global.output == OutputFormat::kJsonLines;
  if (json && options.format)
    return UsageError("--format and -o jsonl cannot be combined", "Give one of them.");
  if (options.pretty && (json || options.decode.empty()))
    return UsageError("--pretty needs --decode, and no -o jsonl", "Try --decode auto --pretty.");
  return RecordFormat::Parse(options.format.value_or(kValueLineFormat));
}

RecordText::RecordText(const GlobalOptions& global, const RecordTextOptions& options,
                       RecordFormat format, const Client& client)
    : format_(std::move(format)),
      json_(global.output == OutputFormat::kJsonLines),
      terminal_(IsTerminal(STDOUT_FILENO)) {
  const bool indented = options.pretty || (terminal_ && !json_ && !options.format);
  if (!options.decode.empty())
    decoder_.emplace(client, options.decode,
                     indented ? ValueLayout::kIndented : ValueLayout::kOneLine);
}

void RecordText::Append(const ReadRecord& record, std::string& out) {
  std::optional<DecodedValue> decoded;
  if (decoder_ && record.value) decoded = decoder_->Decode(record.topic, *record.value);
  if (decoded && !decoded->error.empty()) {
    ++malformed_;
    WriteErrLine(StrCat("warning: the value at offset ", record.offset, " of ",
                        std::string_view(record.topic), "/", record.partition, " is ",
                        decoded->error));
  }
  if (!json_) return format_.Append(record, out, terminal_, decoded ? &decoded->text : nullptr);
  AppendJson(record, out);
  if (decoded) AppendDecodedFields(*decoded, out);
  out += '\n';
}

void RecordText::Finish(std::string& out) const {
  if (json_ && terminal_) out = EscapeJson(out);
}

std::string RecordText::PositionLine(const LogPosition& position, bool line_open) const {
  if (!json_) return StrCat(line_open ? "\n" : "", position.ToString(), "\n");
  return StrCat(R"({"next_offset":)", position.offset, R"(,"next_position":")", position.ToString(),
                "\"}\n");
}

}  // namespace varve::cli
