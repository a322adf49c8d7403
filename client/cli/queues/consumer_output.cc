#include "client/cli/queues/consumer_output.h"

#include "client/cli/core/columns.h"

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

Row ConsumerRow(const QueueConsumerDescription& one, bool shows_queue) {
  return {
      {"queue", shows_queue ? "QUEUE" : kNoHeading, one.queue},
      {"tag", "CONSUMER", NullUnless(!one.tag.empty(), one.tag, "(not subscribed)")},
      {"unacknowledged", "HOLDS", one.unacknowledged},
      {"oldest_held_ms", "FOR", DashUnless(one.unacknowledged != 0, AgeCell(one.oldest_held_ms))},
      {"prefetch", "PREFETCH", DashUnless(one.prefetch != 0, one.prefetch)},
      {"node", one.node},
      {"connection", "CONNECTION", NullUnless(one.connection != 0, ConnectionIdOf(one))},
      {"channel", one.channel},
      {"user", "USER", one.user},
      {"address", "ADDRESS", one.address},
      {"client_name", "CLIENT", DashIfEmpty(one.client_name)},
      {"protocol", "FLAGS", ShownAs(one.protocol, ConsumerFlagsText(one))},
      {"acknowledges", one.acknowledges},
      {"exclusive", one.exclusive},
      {"active", one.active},
      {"priority", one.priority}};
}

}  // namespace

Json ConsumerJson(const QueueConsumerDescription& one) { return RowJson(ConsumerRow(one, false)); }

std::string RenderConsumerTable(const std::vector<QueueConsumerDescription>& consumers,
                                bool with_queue, bool colour) {
  const auto row_of = [with_queue](const auto& one) { return ConsumerRow(one, with_queue); };
  return RowsTable(consumers, row_of, colour);
}

}  // namespace varve::cli
