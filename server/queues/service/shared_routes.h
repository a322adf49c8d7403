// SharedRoutes: this broker's copy of the exchanges and bindings, and its lease on them.
#ifndef VARVE_SERVER_QUEUES_SERVICE_SHARED_ROUTES_H_
#define VARVE_SERVER_QUEUES_SERVICE_SHARED_ROUTES_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <utility>
#include <vector>

#include "server/queues/routes/route_table.h"
#include "server/queues/service/leader_calls.h"

namespace varve::server::queueing {

// Keeps the table unchanged while it lives. Views of one shard may nest. A view must not outlive
// its task and should be brief, because a change that waits for it also holds other shards up.
class RouteView {
 public:
  RouteView(std::recursive_mutex& mutex, const routes::RouteTable& table)
      : lock_(mutex), table_(table) {}
  const routes::RouteTable& operator*() const { return table_; }
  const routes::RouteTable* operator->() const { return &table_; }

 private:
  const std::lock_guard<std::recursive_mutex> lock_;
  const routes::RouteTable& table_;
};

// All shards read one table, each under a mutex of its own. The service's own thread renews the
// lease and changes the table, so neither depends on any shard but that of the leader of @routes.
// The lease is renewed only while it is used.
class SharedRoutes {
 public:
  // `parts` are those of the service's own thread.
  explicit SharedRoutes(const ServiceParts& parts) : parts_(parts), calls_(parts) {}

  // These four are thread-safe.
  [[nodiscard]] RouteView Read(uint32_t shard) { return {readers_[shard].mutex, table_}; }
  // Whether the table has every change that was answered, on any broker, by the time `since`.
  [[nodiscard]] bool IsCurrent(MonoTime since);
  // Runs `done` on the service's own thread when that holds.
  void WhenCurrent(MonoTime since, StatusDone done);
  // This broker's leader of @routes must call it between committing a change and answering it.
  void NoteChange();

  // These run on the service's own thread.
  void OnResult(pb::LinkResult& result) { calls_.OnResult(result); }
  void OnRevoked();
  void Tick();

 private:
  struct alignas(64) Reader {
    std::recursive_mutex mutex;
  };
  // Whether this is the only broker of its cluster.
  [[nodiscard]] bool IsAlone() const;
  void Sync();
  void OnSynced(MonoTime asked, uint64_t changes, const absl::Status& status,
                const pb::RouteUpdate& update);
  void Apply(const pb::RouteUpdate& update);

  const ServiceParts& parts_;
  std::array<Reader, kMaxServiceShards> readers_;
  routes::RouteTable table_;  // A change requires the mutexes of all readers.
  std::atomic<MonoTime> current_until_{};
  std::atomic<bool> renewing_{false};
  // A broker that is alone hears of every change from its own leader, so it needs no lease while
  // these two are equal. `synced_changes_` is 0 if another broker may have led since the last sync.
  std::atomic<uint64_t> changes_{1};
  std::atomic<uint64_t> synced_changes_{0};

  // Confined to the service's own thread.
  LeaderCalls calls_;
  uint64_t version_ = 0;
  bool syncing_ = false;
  bool revoked_ = false;  // during this sync, whose lease is therefore void
  std::vector<std::pair<MonoTime, StatusDone>> waiting_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_SHARED_ROUTES_H_
