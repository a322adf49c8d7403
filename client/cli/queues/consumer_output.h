// How `varve queue` prints consumers. docs/reference/cli-json.md lists the JSON keys.
#ifndef VARVE_CLIENT_CLI_QUEUES_CONSUMER_OUTPUT_H_
#define VARVE_CLIENT_CLI_QUEUES_CONSUMER_OUTPUT_H_

#include <string>
#include <vector>

#include "client/cli/core/status_json.h"
#include "varve/queue_types.h"

namespace varve::cli {

Json ConsumerJson(const QueueConsumerDescription& one);
std::string RenderConsumerTable(const std::vector<QueueConsumerDescription>& consumers,
                                bool with_queue, bool colour);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_CONSUMER_OUTPUT_H_
