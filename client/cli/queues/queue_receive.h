// What the parts of `varve queue receive` share: its options, and its two ways to handle messages.
#ifndef VARVE_CLIENT_CLI_QUEUES_QUEUE_RECEIVE_H_
#define VARVE_CLIENT_CLI_QUEUES_QUEUE_RECEIVE_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/queue_types.h"

namespace varve::cli {

inline constexpr uint32_t kMaxReceiveBatch = 1'000;

struct QueueReceiveOptions {
  std::string name;
  uint64_t count = 1;
  bool all = false;
  bool follow = false;
  std::optional<uint32_t> prefetch;
  std::chrono::nanoseconds wait{0};
  bool release = false;
  bool reject = false;
  bool kept = false;
  std::optional<std::chrono::milliseconds> release_delay;
  std::chrono::nanoseconds parsed_delay{0};
  bool exec = false;
  std::vector<std::string> command;
  uint32_t concurrency = 1;

  [[nodiscard]] uint64_t wanted() const { return all || follow ? UINT64_MAX : count; }
};

// Whether the library's log goes to standard error. It tells of failed jobs, and of the beginning
// and the end of an outage of the brokers or of the jobs.
inline bool ShowsWorkerLog(const GlobalOptions& global, const QueueReceiveOptions& options) {
  return options.exec && options.follow && !global.quiet;
}

// Prints each message, and settles it once it has been read.
CommandEnd PrintQueueMessages(const GlobalOptions& global, const Client& client,
                              const QueueReceiveOptions& options);
// Runs options.command for each message, and settles it by the exit code.
CommandEnd RunQueueJobs(const GlobalOptions& global, const Client& client,
                        const QueueReceiveOptions& options);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_QUEUE_RECEIVE_H_
