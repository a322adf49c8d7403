// /api/queues
#include <utility>

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "server/listeners/management/clients.h"
#include "server/listeners/management/nodes.h"
#include "server/listeners/management/statistics.h"

namespace varve::server::management {
namespace {

// RabbitMQ calls a queue idle once it has had no work for about so long.
constexpr int64_t kIdleQueueMs = 1000;

// The limit of a quorum queue: the lower of its argument and its policy, where a negative number is
// no limit. Without either, the default applies if the queue has a dead-letter exchange.
Json DeliveryLimitJson(const Json& arguments, const Json& policy) {
  constexpr int64_t kDefaultLimit = 20;
  int64_t limit = -1;
  bool is_set = false;
  for (const Json& setting :
       {arguments.value("x-delivery-limit", Json()), policy.value("delivery-limit", Json())}) {
    if (!setting.is_number_integer()) continue;
    is_set = true;
    const auto number = setting.get<int64_t>();
    if (number >= 0 && (limit < 0 || number < limit)) limit = number;
  }
  if (!is_set &&
      (arguments.contains("x-dead-letter-exchange") || policy.contains("dead-letter-exchange")))
    limit = kDefaultLimit;
  return limit < 0 ? Json("unlimited") : Json(limit);
}

Json QueueJson(const v1::Queue& queue, bool with_statistics) {
  Json json = ToJson(queue);
  json["type"] = queue.type().empty() ? "classic" : queue.type();
  json["exclusive"] = queue.exclusive();
  json["state"] = "running";
  json["policy"] = queue.policy().empty() ? Json() : Json(queue.policy());
  json["operator_policy"] =
      queue.operator_policy().empty() ? Json() : Json(queue.operator_policy());
  json["effective_policy_definition"] = definitions::TableToJson(queue.effective_policy());
  if (queue.type() == "quorum")
    json["delivery_limit"] =
        DeliveryLimitJson(json.at("arguments"), json.at("effective_policy_definition"));
  const v1::QueueStatistics& statistics = queue.statistics();
  AddMessageCounts(statistics, json);
  if (!with_statistics) return json;
  json["consumers"] = statistics.consumers();
  json["message_bytes_ready"] = statistics.ready_bytes();
  json["message_bytes_unacknowledged"] = statistics.unacknowledged_bytes();
  json["message_bytes"] = statistics.ready_bytes() + statistics.unacknowledged_bytes();
  json["message_bytes_persistent"] = statistics.ready_bytes() + statistics.unacknowledged_bytes();
  json["messages_delayed"] = statistics.delayed();
  json["messages_dlx"] = statistics.dead_letters();
  json["messages_persistent"] = json["messages"];  // Every message is stored.
  json["message_stats"] = MessageStatsJson(statistics);
  if (statistics.ready() > 0)
    json["head_message_timestamp"] =
        absl::ToUnixSeconds(absl::Now() - absl::Milliseconds(statistics.oldest_age_ms()));
  if (statistics.idle_ms() >= kIdleQueueMs && statistics.rates().published() == 0)
    json["idle_since"] = absl::FormatTime("%Y-%m-%dT%H:%M:%E3S+00:00",
                                          absl::Now() - absl::Milliseconds(statistics.idle_ms()),
                                          absl::UTCTimeZone());
  return json;
}

bool WantsStatistics(const ApiCall& call) { return call.Parameter("disable_stats") != "true"; }

HttpResult GetQueues(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const QueuePlacements placements, CollectQueuePlacements(*call.cluster));
  const auto visit_page = [statistics = WantsStatistics(call), placements](
                              const v1::ListQueuesReply& page, ItemVisitor visit) {
    for (const v1::Queue& queue : page.queues())
      visit(queue.name(), [&] {
        return WithPlacement(QueueJson(queue, statistics), queue.partition(), placements);
      });
  };
  return ListAnswer(call, PagedSource<v1::ListQueuesReply>(
                              ListingOf<v1::ListQueuesRequest>(call.virtual_host()), visit_page));
}

HttpResult GetQueue(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(
      const auto described,
      call.cluster->Call<v1::DescribeQueueReply>(RequestForQueue<v1::DescribeQueueRequest>(call)));
  VARVE_ASSIGN_OR_RETURN(const QueuePlacements placements, CollectQueuePlacements(*call.cluster));
  Json json = WithPlacement(QueueJson(described.queue(), WantsStatistics(call)),
                            described.partition(), placements);
  json["node"] = NodeName(described.leader_node());
  json["consumer_details"] = Json::array();
  if (WantsStatistics(call) && described.queue().statistics().consumers() > 0) {
    VARVE_ASSIGN_OR_RETURN(
        json["consumer_details"],
        ConsumerDetails(*call.cluster, RequestForQueue<v1::ListConsumersRequest>(call)));
  }
  return ObjectAnswer(call, std::move(json));
}

HttpResult PutQueue(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  const auto request =
      definitions::ReadQueue({call.names[0], call.names[1]}, /*durable=*/false, fields);
  if (fields.Flag("exclusive", false))
    fields.Refuse("exclusive", "must be false, because an exclusive queue belongs to a connection");
  VARVE_RETURN_IF_ERROR(fields.status());
  return CreateAndAnswer<v1::CreateQueueReply>(call, request);
}

HttpResult RemoveQueue(ApiCall& call) {
  auto request = RequestForQueue<v1::DeleteQueueRequest>(call);
  request.set_if_empty(call.Parameter("if-empty") == "true");
  request.set_if_unused(call.Parameter("if-unused") == "true");
  return PerformAndAnswer(call, request);
}

HttpResult RemoveContents(ApiCall& call) {
  return PerformAndAnswer(call, RequestForQueue<v1::PurgeQueueRequest>(call));
}

constexpr Route kQueueRoutes[] = {{"GET", "queues", GetQueues},
                                  {"GET", "queues/detailed", GetQueues},
                                  {"GET", "queues/*", GetQueues},
                                  {"GET", "queues/*/*", GetQueue},
                                  {"PUT", "queues/*/*", PutQueue},
                                  {"DELETE", "queues/*/*", RemoveQueue},
                                  {"DELETE", "queues/*/*/contents", RemoveContents}};

}  // namespace

std::span<const Route> QueueRoutes() { return kQueueRoutes; }

}  // namespace varve::server::management
