// ShownQueues: binds a confirmation to the queues that its preview has shown.
#ifndef VARVE_CLIENT_CLI_QUEUES_SHOWN_QUEUES_H_
#define VARVE_CLIENT_CLI_QUEUES_SHOWN_QUEUES_H_

#include <cstdint>
#include <map>
#include <string>

#include "client/cli/core/cli_error.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {

class ShownQueues {
 public:
  void Add(const QueueDescription& queue) { created_ms_[queue.name] = queue.created_ms; }

  // Refuses a queue that was not shown, even if an earlier queue of its name was.
  [[nodiscard]] Status Check(const QueueDescription& queue) const {
    const auto shown = created_ms_.find(queue.name);
    const bool known = shown != created_ms_.end();
    if (known && shown->second == queue.created_ms) return Status();
    return RefusalError("QUEUE_PRECONDITION_FAILED",
                        "queue " + QuoteText(queue.name) +
                            (known ? " was deleted and created again after the preview"
                                   : " was not in the preview"),
                        "Run the command again to see what it would delete.");
  }

 private:
  std::map<std::string, int64_t> created_ms_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_SHOWN_QUEUES_H_
