// What the parts of `varve consume` share: its options, and its two ways to read.
#ifndef VARVE_CLIENT_CLI_RECORDS_CONSUME_H_
#define VARVE_CLIENT_CLI_RECORDS_CONSUME_H_

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "client/cli/core/position.h"
#include "client/cli/records/record_text.h"
#include "varve/admin.h"
#include "varve/consumer.h"

namespace varve::cli {

class ConsumePrinter;

// How soon an interrupt is noticed.
inline constexpr std::chrono::milliseconds kConsumePollTime{100};

struct ConsumeOptions {
  std::vector<std::string> topics;
  bool regex = false;
  std::string partition = "all";
  std::string from = "start";
  std::string to;
  uint64_t count = 0;
  std::string group;
  std::string member;
  std::chrono::nanoseconds session_timeout = std::chrono::seconds(45);
  RedeliveryOptions redelivery;
  bool exit_at_end = false;
  bool wait_for_transactions = false;
  ReadIsolation isolation = ReadIsolation::kCommitted;
  std::vector<std::string> keys;
  RecordTextOptions text;
  bool print_position = false;

  // Whether the command ends at a position.
  [[nodiscard]] bool bounded() const { return exit_at_end || !to.empty(); }
  // All `topics` as one regular expression; empty without `regex`.
  [[nodiscard]] std::string pattern() const {
    std::string all;
    if (!regex) return all;
    for (const std::string& each : topics)
      all.append(all.empty() ? "(?:" : "|(?:").append(each) += ')';
    return all;
  }
};

// A usage error for a regular expression that does not compile.
Status CheckTopicPatterns(const ConsumeOptions& options);
// The topics that the options name or match, in order of name. A missing topic is UNKNOWN_TOPIC,
// and so is a pattern without a match if the command is bounded.
Result<std::vector<TopicDescription>> SelectTopics(Admin& admin, const ConsumeOptions& options);

CommandEnd ConsumeAlone(const GlobalOptions& global, const ConsumeOptions& options,
                        const Client& client, const FromPosition& from, ConsumePrinter& printer);
CommandEnd ConsumeAsMember(const GlobalOptions& global, const ConsumeOptions& options,
                           const Client& client, const FromPosition& from, ConsumePrinter& printer);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_CONSUME_H_
