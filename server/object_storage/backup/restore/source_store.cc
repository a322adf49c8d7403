#include "server/object_storage/backup/restore/source_store.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "common/base/error.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {
namespace {

constexpr Nanos kShortestStorePause = 200 * kMillisecond;
constexpr Nanos kLongestStorePause = 10 * kSecond;

absl::Status JudgeRemains(const std::string& url, const PointName& point, const ObjectPage& page) {
  if (page.objects.empty())
    return StoreError(StoreFault::kBucket,
                      StrCat(url, " no longer has the backup ", point.generation.ToString(),
                             ": it was deleted, or the directory is not mounted"));
  if (page.objects.front().key == PointKey(point)) return absl::OkStatus();
  return WithAdvice(
      MakeError(Reason::INVALID_CONFIG, "restore point ", FormatPointTime(point.time),
                " has expired during the restore"),
      "Begin again with a newer point, and first raise backup.retention in the cluster "
      "that makes this backup.");
}

}  // namespace

absl::StatusOr<ObjectStore*> OpenSource(const BackupOptions& options, const std::string& url) {
  if (url == options.store->url()) return options.store;
  if (options.open_source) return options.open_source(url);
  return MakeError(Reason::INVALID_CONFIG, "this broker cannot open the store ", url);
}

// Manifests are deleted before their packs, and the newest one never expires.
void CheckPointRemains(ObjectStore& store, const PointName& point, Executor& reply,
                       ObjectStore::Done done) {
  std::string before = PointKey(point);
  before.pop_back();
  store.List({PointsPrefix(point.generation), std::move(before), 1}, reply,
             [url = store.url(), point,
              done = std::move(done)](const absl::StatusOr<ObjectPage>& page) mutable {
               done(page.ok() ? JudgeRemains(url, point, *page) : page.status());
             });
}

template <class Result>
void SourceStore::Try(std::function<void(Answer<Result>)> call, Answer<Result> done,
                      MonoTime since) {
  call(lifetime_.Guard([this, call, since, done = std::move(done)](Result result) mutable {
    absl::Status why;
    if constexpr (std::is_same_v<Result, absl::Status>) {
      why = result;
    } else {
      why = result.status();
    }
    const StoreFault fault = StoreFaultOf(why);
    const MonoTime now = clock_.Now();
    if (fault == StoreFault::kNone || fault >= StoreFault::kBucket || now - since >= patience_)
      return done(std::move(result));
    if (report_ && now >= next_report_) {
      next_report_ = now + kLongestStorePause;
      report_(why);
    }
    home_.RunAt(now + std::clamp<Nanos>((now - since) / 4, kShortestStorePause, kLongestStorePause),
                lifetime_.Guard([this, call, since, again = std::move(done)]() mutable {
                  Try<Result>(call, std::move(again), since);
                }));
  }));
}

void SourceStore::Put(std::string key, std::shared_ptr<ObjectSource> source, Executor& /*reply*/,
                      Done done) {
  Try<absl::Status>(
      [this, key, source](Done answer) { store_.Put(key, source, home_, std::move(answer)); },
      std::move(done), clock_.Now());
}

void SourceStore::Get(std::string key, ObjectRange range, Executor& /*reply*/, GetDone done) {
  auto judge = [this, done = std::move(done)](absl::StatusOr<ObjectPart> part) mutable {
    if (!point_ || !absl::IsNotFound(part.status())) return done(std::move(part));
    CheckPointRemains(
        *this, *point_, home_,
        [missing = part.status(), answer = std::move(done)](const absl::Status& remains) mutable {
          answer(remains.ok() ? missing : remains);
        });
  };
  Try<absl::StatusOr<ObjectPart>>(
      [this, key, range](GetDone answer) { store_.Get(key, range, home_, std::move(answer)); },
      std::move(judge), clock_.Now());
}

void SourceStore::List(ObjectQuery query, Executor& /*reply*/, ListDone done) {
  Try<absl::StatusOr<ObjectPage>>(
      [this, query](ListDone answer) { store_.List(query, home_, std::move(answer)); },
      std::move(done), clock_.Now());
}

void SourceStore::Delete(std::string key, Executor& /*reply*/, Done done) {
  Try<absl::Status>([this, key](Done answer) { store_.Delete(key, home_, std::move(answer)); },
                    std::move(done), clock_.Now());
}

}  // namespace varve::server
