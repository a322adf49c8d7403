// IndexedReplica: what a replica of a topic with key.index=true has besides its log.
#ifndef VARVE_SERVER_PARTITION_INDEX_INDEXED_REPLICA_H_
#define VARVE_SERVER_PARTITION_INDEX_INDEXED_REPLICA_H_

#include <memory>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "common/env/await.h"
#include "server/api/broker_service.h"
#include "server/partition/index/id_claims.h"
#include "server/partition/index/key_index.h"
#include "server/partition/index/key_search.h"

namespace varve::server {

// It owns the index, the claimed ids and the calls that use them. It stays when the setting is
// turned off, because an append may still hold a claim. Confined to the shard.
class IndexedReplica {
 public:
  IndexedReplica(const LocalReplica& replica, PartitionReader& reader,
                 std::shared_ptr<IndexStore> store)
      : replica_(replica),
        reader_(reader),
        index_(replica, std::move(store)),
        claims_(replica.shard()) {}

  [[nodiscard]] KeyIndex& index() { return index_; }
  [[nodiscard]] IdClaims& claims() { return claims_; }
  // Its caller must be a coroutine that was given to Run.
  AsyncOr<KeyAnswer> Search(KeyQuery query) {
    return SearchKeys(replica_, reader_, index_, std::move(query));
  }

  // Calls `done` with the result of `call`, possibly within this call. If the replica stops first,
  // the call is cancelled, and `done` gets `if_stopped`.
  template <class T>
  void Run(AsyncOr<T> call, absl::Status if_stopped, Reply<T> done) {
    Async<void> answering = Answer(std::move(call), std::move(if_stopped), std::move(done));
    if (calls_) calls_->Start(std::move(answering));
  }
  void Stop() {
    calls_.reset();
    index_.Stop();
  }

 private:
  template <class T>
  Async<void> Answer(AsyncOr<T> call, absl::Status if_stopped, Reply<T> done) {
    const absl::Cleanup if_cancelled = [&] {
      if (done) PostReply(replica_.shard(), std::move(done), absl::StatusOr<T>(if_stopped));
    };
    absl::StatusOr<T> result = co_await call;
    call = {};  // It may hold the request's memory, and this frame lasts until the next call.
    std::exchange(done, nullptr)(std::move(result));
  }

  const LocalReplica& replica_;
  PartitionReader& reader_;
  KeyIndex index_;
  IdClaims claims_;
  std::optional<AsyncScope> calls_{std::in_place};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_INDEXED_REPLICA_H_
