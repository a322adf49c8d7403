// LocalService::CompactTopic: this broker's replicas of one topic, now.
#include <atomic>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/topic_settings.h"
#include "server/service/local_service.h"

namespace varve::server {
namespace {

// Answers when the last replica was asked.
struct CompactionAsking {
  explicit CompactionAsking(PendingRef<CompactTopicReply> to) : pending(std::move(to)) {}
  ~CompactionAsking() { pending->Answer(CompactTopicReply{replicas.load(), waiting_bytes.load()}); }

  const PendingRef<CompactTopicReply> pending;
  std::atomic<uint32_t> replicas{0};
  std::atomic<uint64_t> waiting_bytes{0};
};

absl::StatusOr<TopicRef> FindCompacted(const Catalogue& catalogue, const std::string& name) {
  TopicRef topic = catalogue.Find(name);
  if (!topic) return UnknownTopic(name);
  if (!IsCompacted(topic->config))
    return MakeError(Reason::INVALID_CONFIG, "cleanup.policy of topic \"", name,
                     "\" does not include compact");
  return topic;
}

}  // namespace

void LocalService::CompactTopic(RequestContext context, CompactTopicRequest request,
                                Reply<CompactTopicReply> reply) {
  auto pending = Admit(context, Rpc::kCompactTopic, request, std::move(reply));
  if (!pending) return;
  const absl::StatusOr<TopicRef> topic = FindCompacted(parts_.catalogue, request.name);
  if (!topic.ok()) return pending->AnswerLater(topic.status());
  auto asking = std::make_shared<CompactionAsking>(std::move(pending));
  for (const PartitionPlacement& placement : (*topic)->partitions) {
    parts_.host.With(placement.group, [asking](Partition* replica) {
      if (replica == nullptr) return;
      asking->replicas.fetch_add(1);
      asking->waiting_bytes.fetch_add(replica->CompactNow());
    });
  }
}

}  // namespace varve::server
