// The operations on topics that need no controller.
#include <algorithm>
#include <atomic>
#include <utility>

#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/service/admin_handlers.h"
#include "server/service/gathering.h"
#include "server/service/topic_descriptions.h"
#include "server/service/visibility.h"

namespace varve::server {
namespace {

constexpr uint32_t kMaxPage = 1000;
// The description of a partition, and the task that fetches it from its shard.
constexpr size_t kDescribedPartitionBytes = 256;

void GetTopic(const LocalServiceParts& parts, const RequestContext& /*context*/,
              const v1::GetTopicRequest& request, const PendingRef<v1::GetTopicReply>& pending) {
  const TopicRef topic = parts.catalogue.Find(request.name());
  const absl::Status status =
      topic ? pending->ReserveReply(topic->partitions.size() * kDescribedPartitionBytes)
            : UnknownTopic(request.name());
  if (!status.ok()) return pending->AnswerLater(status);
  DescribeTopic(parts, topic, AnswerWithTopic(pending));
}

std::vector<TopicRef> ListPage(const Catalogue& catalogue, const v1::ListTopicsRequest& request,
                               const Visibility& visible, size_t limit) {
  std::vector<TopicRef> out;
  for (std::string after = request.page_token(); out.size() < limit;) {
    const auto more = catalogue.List(after, kMaxPage);
    if (more.empty()) break;
    after = more.back()->name;
    for (const TopicRef& topic : more)
      if (out.size() < limit &&
          (request.with_internal() ||
           !(IsInternalTopic(topic->name) || IsRedriveTopic(topic->name))) &&
          visible.Topic(topic->name))
        out.push_back(topic);
  }
  return out;
}

void ListTopics(const LocalServiceParts& parts, const RequestContext& context,
                const v1::ListTopicsRequest& request,
                const PendingRef<v1::ListTopicsReply>& pending) {
  const uint32_t page =
      request.page_size() == 0 ? kMaxPage : std::min(request.page_size(), kMaxPage);
  auto topics = ListPage(parts.catalogue, request, Visibility(parts.gate, context), page + 1);
  v1::ListTopicsReply out;
  if (topics.size() > page) {
    topics.pop_back();
    out.set_next_page_token(topics.back()->name);
  }
  if (!request.with_partitions() || topics.empty()) {
    for (const TopicRef& topic : topics) *out.add_topics() = SummarizeTopic(*topic);
    return pending->AnswerLater(std::move(out));
  }
  size_t bytes = 0;
  for (const TopicRef& topic : topics) bytes += topic->partitions.size() * kDescribedPartitionBytes;
  if (const absl::Status status = pending->ReserveReply(bytes); !status.ok())
    return pending->AnswerLater(status);
  auto gathering = std::make_shared<Gathering<v1::Topic>>(
      topics.size(), [pending, out](std::vector<v1::Topic> described) mutable {
        for (v1::Topic& topic : described) *out.add_topics() = std::move(topic);
        pending->Answer(std::move(out));
      });
  for (size_t i = 0; i < topics.size(); ++i)
    DescribeTopic(parts, topics[i],
                  [gathering, i](v1::Topic topic) { gathering->Set(i, std::move(topic)); });
}

// Answers when the last replica was asked.
struct CompactionAsking {
  explicit CompactionAsking(PendingRef<v1::CompactTopicReply> to) : pending(std::move(to)) {}
  ~CompactionAsking() {
    v1::CompactTopicReply reply;
    reply.set_replicas(replicas.load());
    reply.set_waiting_bytes(waiting_bytes.load());
    pending->Answer(std::move(reply));
  }

  const PendingRef<v1::CompactTopicReply> pending;
  std::atomic<uint32_t> replicas{0};
  std::atomic<uint64_t> waiting_bytes{0};
};

void CompactTopic(const LocalServiceParts& parts, const RequestContext& /*context*/,
                  const v1::CompactTopicRequest& request,
                  const PendingRef<v1::CompactTopicReply>& pending) {
  const TopicRef topic = parts.catalogue.Find(request.name());
  if (!topic) return pending->AnswerLater(UnknownTopic(request.name()));
  if (!IsCompacted(topic->config))
    return pending->AnswerLater(MakeError(Reason::INVALID_CONFIG, "cleanup.policy of topic \"",
                                          request.name(), "\" does not include compact"));
  auto asking = std::make_shared<CompactionAsking>(pending);
  for (const PartitionPlacement& placement : topic->partitions) {
    parts.host.With(placement.group, [asking](Partition* replica) {
      if (replica == nullptr) return;
      asking->replicas.fetch_add(1);
      asking->waiting_bytes.fetch_add(replica->CompactNow());
    });
  }
}

}  // namespace

void AddTopicCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kGetTopic, GetTopic, kOfNamedTopic);
  handlers.Add(Rpc::kListTopics, ListTopics, [](const v1::ListTopicsRequest& request) {
    return AdminRequest(request, PageScope(request.page_token()));
  });
  handlers.Add(Rpc::kCompactTopic, CompactTopic, kOfNamedTopic);
}

}  // namespace varve::server
