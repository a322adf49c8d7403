// varve key get|history
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/core/command_options.h"
#include "client/cli/core/quantity.h"
#include "client/cli/records/record_text.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/indexed_topic.h"

namespace varve::cli {
namespace {

struct KeyOptions {
  std::string topic;
  std::vector<std::string> keys;
  std::optional<uint32_t> partition;
  uint64_t count = 0;
  bool print_position = false;
  RecordTextOptions text;
};

// Prints what a read by key has found.
class KeyReader {
 public:
  KeyReader(const GlobalOptions& global, const KeyOptions& options, RecordFormat format,
            const Client& client)
      : global_(global),
        options_(options),
        topic_(client, options.topic, {TimeoutOf(global), options.partition}),
        text_(global, options.text, std::move(format), client) {}

  CommandEnd Get() {
    if (options_.print_position) return Load();
    const auto records = topic_.LatestOfEach(options_.keys);
    if (!records.ok()) return records.status();
    std::vector<std::string> missing;
    for (size_t i = 0; i < records->size(); ++i) {
      const std::optional<ReadRecord>& record = (*records)[i];
      record ? text_.Append(*record, out_) : missing.push_back(options_.keys[i]);
    }
    if (Status status = Write(); !status.ok() || missing.empty()) return status;
    return NoRecord(missing, missing.size() < records->size() ? kExitPartial : kExitNotFound);
  }

  CommandEnd History() {
    const auto records =
        topic_.History(options_.keys.front(), options_.count > 0 ? options_.count : SIZE_MAX);
    if (!records.ok()) return records.status();
    if (records->empty()) return NoRecord(options_.keys, kExitNotFound);
    for (const ReadRecord& record : *records) text_.Append(record, out_);
    return Write();
  }

 private:
  // A key without a record is no failure here, because the position lets a script create it.
  CommandEnd Load() {
    if (options_.keys.size() > 1)
      return UsageError("--print-position takes one key", "Run the command for each key.");
    const Result<LoadedKey> loaded = topic_.Load(options_.keys.front());
    if (!loaded.ok()) return loaded.status();
    if (loaded->record) text_.Append(*loaded->record, out_);
    out_ += text_.PositionLine(loaded->position, !out_.empty() && !out_.ends_with('\n'));
    Note(global_, StrCat("the position is of partition ", loaded->partition.partition));
    return Write();
  }

  Status Write() {
    text_.Finish(out_);
    return WriteOut(out_);
  }

  [[nodiscard]] CommandEnd NoRecord(const std::vector<std::string>& keys, int exit_code) const {
    const std::string more =
        keys.size() > 1 ? StrCat(" and ", CountText(keys.size() - 1, "other key")) : "";
    return {exit_code,
            RefusalError("UNKNOWN_KEY",
                         StrCat("topic ", QuoteText(options_.topic), " has no record for the key ",
                                QuoteText(keys.front()), more),
                         "A key must match exactly, and a tombstone deletes it.")};
  }

  const GlobalOptions& global_;
  const KeyOptions& options_;
  const IndexedTopic topic_;
  RecordText text_;
  std::string out_;
};

template <CommandEnd (KeyReader::*kRead)()>
CommandEnd ReadByKey(const GlobalOptions& global, const Client& client, const KeyOptions& options) {
  Result<RecordFormat> format = CheckRecordTextOptions(global, options.text);
  if (!format.ok()) return format.status();
  return (KeyReader(global, options, *std::move(format), client).*kRead)();
}

CLI::Option* AddKeyOptions(CLI::App& command, KeyOptions& options, const std::string& keys) {
  command.add_option("TOPIC", options.topic, "A topic with key.index=true")->required();
  CLI::Option* key = AddStrings(command, "KEY", options.keys, keys)->required();
  AddOptional(command, "-p,--partition", "N", options.partition,
              "Search only this partition; default: all");
  AddRecordTextOptions(command, options.text);
  return key;
}

}  // namespace

void AddKeyCommands(CLI::App& root, CommandContext& context) {
  CLI::App* key = AddCommandGroup(root, "key", "Read the records of a key from an indexed topic");
  auto options = std::make_shared<KeyOptions>();

  CLI::App* get =
      AddCommand(*key, "get", "Print the latest committed record of each key",
                 {"varve key get payments anna", "varve key get payments anna ben -f '%k=%v\\n'"});
  AddKeyOptions(*get, *options, "Keys to read");
  get->add_flag("--print-position", options->print_position,
                "End the output with a line that has the position for produce "
                "--keys-unchanged-since, also if the key has no record");
  AddCommonOptions(*get, context.options, {"table", "jsonl"});
  SetClientAction(*get, context, ReadByKey<&KeyReader::Get>, options);

  CLI::App* history = AddCommand(
      *key, "history", "Print the committed records of a key, oldest first",
      {"varve key history payments anna", "varve key history payments anna -n 10 -o jsonl"});
  AddKeyOptions(*history, *options, "Key to read")->expected(1)->allow_extra_args(false);
  AddValue(*history, "-n,--count", "N", options->count,
           "Print only the last N records; 0 means no limit");
  AddCommonOptions(*history, context.options, {"table", "jsonl"});
  SetClientAction(*history, context, ReadByKey<&KeyReader::History>, options);
}

}  // namespace varve::cli
