#include "server/listeners/management/statistics.h"

#include <utility>

#include "common/base/host_port.h"

namespace varve::server::management {

void AddMessageCounts(const v1::QueueStatistics& statistics, Json& object) {
  object["messages"] = statistics.ready() + statistics.unacknowledged() + statistics.delayed() +
                       statistics.dead_letters();
  object["messages_ready"] = statistics.ready();
  object["messages_unacknowledged"] = statistics.unacknowledged();
}

Json MessageStatsJson(const v1::QueueStatistics& statistics) {
  Json json = Json::object();
  const auto add = [&json](const std::string& name, uint64_t count, double rate) {
    json[name] = count;
    json[name + "_details"]["rate"] = rate;
  };
  const v1::QueueRates& rates = statistics.rates();
  add("publish", statistics.published(), rates.published());
  add("deliver_get", statistics.delivered(), rates.delivered());
  // A queue does not count gets and deliveries without acknowledgement apart.
  add("deliver", statistics.delivered(), rates.delivered());
  add("ack", statistics.acknowledged(), rates.acknowledged());
  add("redeliver", statistics.redelivered(), rates.redelivered());
  return json;
}

void AddToTotal(const v1::QueueStatistics& statistics, v1::QueueStatistics& total) {
  total.set_ready(total.ready() + statistics.ready());
  total.set_unacknowledged(total.unacknowledged() + statistics.unacknowledged());
  total.set_delayed(total.delayed() + statistics.delayed());
  total.set_dead_letters(total.dead_letters() + statistics.dead_letters());
  total.set_consumers(total.consumers() + statistics.consumers());
  total.set_published(total.published() + statistics.published());
  total.set_delivered(total.delivered() + statistics.delivered());
  total.set_acknowledged(total.acknowledged() + statistics.acknowledged());
  total.set_redelivered(total.redelivered() + statistics.redelivered());
  v1::QueueRates& rates = *total.mutable_rates();
  rates.set_published(rates.published() + statistics.rates().published());
  rates.set_delivered(rates.delivered() + statistics.rates().delivered());
  rates.set_acknowledged(rates.acknowledged() + statistics.rates().acknowledged());
  rates.set_redelivered(rates.redelivered() + statistics.rates().redelivered());
}

std::string ConnectionName(const std::string& address, uint32_t node, uint64_t id) {
  return StrCat(address, " -> ", NodeName(node), ":", id);
}

void AddPeer(const std::string& address, Json& object) {
  const HostPort peer = ParseHostPort(address).value_or(HostPort{address, 0});
  object["peer_host"] = peer.host;
  object["peer_port"] = peer.port;
}

std::string ChannelName(const v1::QueueConsumer& consumer) {
  return StrCat(ConnectionName(consumer.address(), consumer.node(), consumer.connection()), " (",
                consumer.channel(), ")");
}

Json ConsumerJson(const v1::QueueConsumer& consumer) {
  Json channel = {{"connection_name",
                   ConnectionName(consumer.address(), consumer.node(), consumer.connection())},
                  {"name", ChannelName(consumer)},
                  {"node", NodeName(consumer.node())},
                  {"number", consumer.channel()},
                  {"user", consumer.user()}};
  AddPeer(consumer.address(), channel);
  Json arguments = Json::object();
  if (consumer.priority() != 0) arguments["x-priority"] = consumer.priority();
  return {{"ack_required", consumer.acknowledges()},
          {"active", consumer.active()},
          {"activity_status", consumer.active() ? "up" : "waiting"},
          {"arguments", std::move(arguments)},
          {"channel_details", std::move(channel)},
          {"consumer_tag", consumer.tag()},
          {"exclusive", consumer.exclusive()},
          {"prefetch_count", consumer.prefetch()},
          {"queue", {{"name", consumer.queue()}, {"vhost", HostName(consumer.virtual_host())}}}};
}

}  // namespace varve::server::management
