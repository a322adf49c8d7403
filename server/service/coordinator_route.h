// CoordinatorRoute: finds who decides for a key: a partition of one of varve's own topics.
#ifndef VARVE_SERVER_SERVICE_COORDINATOR_ROUTE_H_
#define VARVE_SERVER_SERVICE_COORDINATOR_ROUTE_H_

#include <functional>
#include <string>
#include <utility>

#include "common/base/murmur2.h"
#include "server/cluster/catalogue.h"
#include "server/controller/controller.h"
#include "server/partition/partition_host.h"
#include "server/service/pending_reply.h"

namespace varve::server {

// Thread-safe. All references outlive it.
template <class CoordinatorKind>
class CoordinatorRoute {
 public:
  // `controller`: on the metadata partition's shard; null before the broker is ready.
  CoordinatorRoute(const InternalTopic& topic, const Catalogue& catalogue, PartitionHost& host,
                   std::function<Controller*()> controller)
      : topic_(topic), catalogue_(catalogue), host_(host), controller_(std::move(controller)) {}

  // Runs `use(coordinator, pending)` where the key is decided for; answers who does, if not here.
  template <class T, class Use>
  void With(std::string key, PendingRef<T> pending, Use use) const {
    const TopicRef topic = catalogue_.Find(topic_.name);
    if (!topic) return OpenTopic(std::move(key), std::move(pending), std::move(use));
    const GroupId at = PartitionOf(*topic, key);
    host_.With(at, [this, at, pending = std::move(pending),
                    use = std::move(use)](Partition* /*partition*/) mutable {
      auto* coordinator = static_cast<CoordinatorKind*>(host_.FindCoordinator(at));
      if (coordinator == nullptr) return pending->Answer(host_.WhyMissing(at));
      use(*coordinator, std::move(pending));
    });
  }
  // Answers what the key's coordinator decides, once that is durable.
  template <class T, class Decide>
  void Ask(std::string key, PendingRef<T> pending, size_t bytes, Decide decide) const {
    With(std::move(key), std::move(pending),
         [bytes, decide = std::move(decide)](CoordinatorKind& coordinator,
                                             PendingRef<T> answer) mutable {
           coordinator.template Ask<T>(bytes, std::move(decide), AnswerWith(std::move(answer)));
         });
  }

  // Runs `use(coordinator)` if the key's coordinator is here.
  template <class Use>
  void IfHere(const std::string& key, Use use) const {
    const TopicRef topic = catalogue_.Find(topic_.name);
    if (!topic) return;
    const GroupId at = PartitionOf(*topic, key);
    host_.With(at, [this, at, use = std::move(use)](Partition* /*partition*/) mutable {
      if (auto* coordinator = static_cast<CoordinatorKind*>(host_.FindCoordinator(at)))
        use(*coordinator);
    });
  }

 private:
  static GroupId PartitionOf(const TopicEntry& topic, const std::string& key) {
    const auto count = static_cast<uint32_t>(topic.partitions.size());
    return topic.partitions[PartitionForKey(key, count)].group;
  }

  // The first request of all makes the topic, by way of the controller.
  template <class T, class Use>
  void OpenTopic(std::string key, PendingRef<T> pending, Use use) const {
    host_.ShardOf(kMetadataGroup)
        .Post([this, key = std::move(key), pending = std::move(pending),
               use = std::move(use)]() mutable {
          Controller* controller = controller_();
          if (controller == nullptr)
            return pending->Answer(MakeError(Reason::STARTING, "the broker is starting"));
          controller->OpenInternalTopic(
              topic_, [this, key = std::move(key), pending = std::move(pending),
                       use = std::move(use)](const absl::StatusOr<TopicRef>& topic) mutable {
                if (!topic.ok()) return pending->Answer(topic.status());
                With(std::move(key), std::move(pending), std::move(use));
              });
        });
  }

  const InternalTopic topic_;
  const Catalogue& catalogue_;
  PartitionHost& host_;
  const std::function<Controller*()> controller_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_COORDINATOR_ROUTE_H_
