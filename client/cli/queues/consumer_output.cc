#include "client/cli/queues/consumer_output.h"

#include <utility>

#include "common/base/table.h"

namespace varve::cli {
namespace {

// As `varve client list` writes it, and `varve client close` takes it.
std::string ConnectionIdOf(const QueueConsumerDescription& consumer) {
  return std::to_string(consumer.node) + "-" + std::to_string(consumer.connection);
}

std::string ConsumerFlagsText(const QueueConsumerDescription& consumer) {
  std::string text = consumer.protocol;
  if (!consumer.tag.empty() && !consumer.active) text += ", standby";
  if (consumer.exclusive) text += ", exclusive";
  if (!consumer.acknowledges) text += ", no-ack";
  if (consumer.priority != 0) text += ", priority " + std::to_string(consumer.priority);
  return text;
}

}  // namespace

Json ConsumerJson(const QueueConsumerDescription& one) {
  return Json::object({{"queue", one.queue},
                       {"tag", one.tag.empty() ? Json() : Json(one.tag)},
                       {"node", one.node},
                       {"connection", one.connection == 0 ? Json() : Json(ConnectionIdOf(one))},
                       {"channel", one.channel},
                       {"protocol", one.protocol},
                       {"user", one.user},
                       {"address", one.address},
                       {"client_name", one.client_name},
                       {"prefetch", one.prefetch},
                       {"acknowledges", one.acknowledges},
                       {"exclusive", one.exclusive},
                       {"active", one.active},
                       {"priority", one.priority},
                       {"unacknowledged", one.unacknowledged},
                       {"oldest_held_ms", one.oldest_held_ms}});
}

std::string RenderConsumerTable(const std::vector<QueueConsumerDescription>& consumers,
                                bool with_queue, bool colour) {
  std::vector<Table::Column> columns = {{"CONSUMER"},
                                        {"HOLDS", Align::kRight},
                                        {"FOR", Align::kRight},
                                        {"PREFETCH", Align::kRight},
                                        {"CONNECTION"},
                                        {"USER"},
                                        {"ADDRESS"},
                                        {"CLIENT"},
                                        {"FLAGS"}};
  if (with_queue) columns.insert(columns.begin(), {"QUEUE"});
  Table table(std::move(columns));
  for (const QueueConsumerDescription& one : consumers) {
    std::vector<std::string> row = {one.tag.empty() ? "(not subscribed)" : one.tag,
                                    std::to_string(one.unacknowledged),
                                    one.unacknowledged == 0 ? "-" : AgeText(one.oldest_held_ms),
                                    one.prefetch == 0 ? "-" : std::to_string(one.prefetch),
                                    one.connection == 0 ? "-" : ConnectionIdOf(one),
                                    one.user,
                                    one.address,
                                    one.client_name.empty() ? "-" : one.client_name,
                                    ConsumerFlagsText(one)};
    if (with_queue) row.insert(row.begin(), one.queue);
    table.AddRow(std::move(row));
  }
  return table.Render(colour);
}

}  // namespace varve::cli
