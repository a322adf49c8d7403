// How `varve queue` prints queues and messages. docs/reference/cli-json.md lists the JSON keys.
#ifndef VARVE_CLIENT_CLI_QUEUES_QUEUE_OUTPUT_H_
#define VARVE_CLIENT_CLI_QUEUES_QUEUE_OUTPUT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/core/columns.h"
#include "client/cli/core/command.h"
#include "varve/policies.h"
#include "varve/queue_types.h"

namespace varve::cli {

struct DescribedQueue {
  QueueDescription queue;
  std::optional<QueueConsumerList> consumers;  // absent if they could not be listed
};

Json QueueTableJson(const QueueTable& table);
// In a table, JSON text, or nothing if there are no arguments.
Cell ArgumentsCell(const QueueTable& arguments);
// A table has this column only if some row is not in "/".
Column VirtualHostColumn(const std::string& virtual_host);
std::string RenderQueueList(const std::vector<QueueDescription>& queues, OutputFormat format,
                            bool colour);
std::string RenderPolicies(const std::vector<QueuePolicy>& policies, OutputFormat format,
                           bool colour);
std::string RenderQueueDescriptions(const std::vector<DescribedQueue>& queues, OutputFormat format,
                                    bool colour);
// The fields of a delivery without its body, after those that `json` has.
Json DeliveryPropertiesJson(const QueueDelivery& delivery, Json json = Json::object());
// One line: a JSON object, or the body. With `escape`, the body cannot steer a terminal.
std::string RenderDelivery(const QueueDelivery& delivery, bool json, bool escape);

// Whether the queue holds the messages of an x-delayed-message exchange.
inline bool IsDelayQueue(const QueueDescription& queue) {
  return queue.name.starts_with("amq.delayed.");
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_QUEUE_OUTPUT_H_
