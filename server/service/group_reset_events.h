// ResetEvents: announces the offsets that one request has reset or deleted.
#ifndef VARVE_SERVER_SERVICE_GROUP_RESET_EVENTS_H_
#define VARVE_SERVER_SERVICE_GROUP_RESET_EVENTS_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/env/event_sink.h"
#include "server/api/broker_service.h"
#include "server/groups/group_core.h"
#include "server/groups/group_state.h"

namespace varve::server {

class Catalogue;

// The committed offset, or the start offset of a share group. `group` may be null.
std::optional<Offset> GroupPositionIn(const Group* group, const TopicPartition& partition);

// The coordinator's decision calls Watch, changes the group, and calls Compare. The events follow
// when the request has succeeded, which is when the change is durable.
class ResetEvents {
 public:
  // Wraps `reply`. The sink and the catalogue must outlive the request.
  template <class T>
  static std::shared_ptr<ResetEvents> For(EventSink& sink, const Catalogue& catalogue,
                                          const RequestContext& context, std::string group,
                                          Reply<T>* reply) {
    auto resets = std::make_shared<ResetEvents>(catalogue, AuthorOf(context), std::move(group));
    *reply = [&sink, resets, next = std::move(*reply)](absl::StatusOr<T> answer) mutable {
      if (answer.ok())
        for (const Event& event : resets->events_) sink.Emit(event);
      next(std::move(answer));
    };
    return resets;
  }
  ResetEvents(const Catalogue& catalogue, Author author, std::string group)
      : catalogue_(catalogue), author_(std::move(author)), group_(std::move(group)) {}

  void Watch(GroupCore& core, const TopicPartition& partition);
  void WatchWholeGroup(GroupCore& core);
  // For a commit without a member, which is how Kafka's tools reset a group, and also how a
  // consumer with assigned partitions saves its progress. It counts as a reset if it goes back, or
  // if the group has had members and the offset has no leader epoch.
  void WatchCommit(GroupCore& core, const std::vector<OffsetToCommit>& offsets);
  void Compare(GroupCore& core);

 private:
  const Catalogue& catalogue_;
  const Author author_;
  const std::string group_;
  std::map<TopicPartition, std::optional<Offset>> watched_;
  std::vector<Event> events_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_GROUP_RESET_EVENTS_H_
