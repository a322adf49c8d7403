// TopicTables: the topics that exist, as group coordinators look at them.
#ifndef VARVE_SERVER_COORDINATOR_TOPIC_TABLES_H_
#define VARVE_SERVER_COORDINATOR_TOPIC_TABLES_H_

#include <memory>
#include <mutex>

#include "server/groups/group_core.h"

namespace varve::server {

class Catalogue;
class ClusterView;
class Security;

// Thread-safe: one table for all coordinators of the broker, made anew when the metadata changed.
class TopicTables {
 public:
  // Both references outlive it and its tables.
  TopicTables(const Catalogue& catalogue, const ClusterView& view)
      : catalogue_(catalogue), view_(view) {}
  // Call it before Now. Without a Security, every user sees every topic.
  void SetSecurity(const Security* security) { security_ = security; }
  // The newest; that of before while the metadata is being applied.
  std::shared_ptr<const TopicTable> Now();

 private:
  const Catalogue& catalogue_;
  const ClusterView& view_;
  const Security* security_ = nullptr;
  std::mutex mutex_;
  std::shared_ptr<const TopicTable> table_ = std::make_shared<TopicTable>();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_TOPIC_TABLES_H_
