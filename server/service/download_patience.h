// DownloadPatience: decides when a fetch stops waiting for the object store.
#ifndef VARVE_SERVER_SERVICE_DOWNLOAD_PATIENCE_H_
#define VARVE_SERVER_SERVICE_DOWNLOAD_PATIENCE_H_

#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "server/service/fetch_wait.h"

namespace varve::server {

// One round of a fetch that has both local and archived partitions. It waits for its archived reads
// only until kGrace has passed and a local partition has records. Thread-safe.
class DownloadPatience : public std::enable_shared_from_this<DownloadPatience> {
 public:
  // Long enough for reads of what is already downloaded.
  static constexpr Nanos kGrace = 5 * kMillisecond;

  // `local` has the positions of the local partitions, as for FetchWait. The patience also ends at
  // `until`.
  DownloadPatience(PartitionHost& host, const Clock& clock, Isolation isolation,
                   std::vector<std::vector<FetchWait::Position>> local, MonoTime until)
      : host_(host),
        clock_(clock),
        until_(until),
        wait_(std::make_shared<FetchWait>(host, isolation)),
        local_(std::move(local)) {}

  // Returns false if the patience has ended. Otherwise either `give_up` runs, on some shard, or
  // EndRead returns true.
  bool BeginRead(Task give_up);
  bool EndRead();
  // Takes back the waiters.
  void Close() { wait_->Close(); }

 private:
  void Expire();

  PartitionHost& host_;
  const Clock& clock_;
  const MonoTime until_;
  const std::shared_ptr<FetchWait> wait_;
  std::mutex mutex_;                                     // Guards what follows.
  std::vector<std::vector<FetchWait::Position>> local_;  // until the first read begins
  bool expired_ = false;
  Task give_up_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_DOWNLOAD_PATIENCE_H_
