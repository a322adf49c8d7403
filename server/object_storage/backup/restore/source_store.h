// SourceStore: an object store as a restore uses it.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SOURCE_STORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SOURCE_STORE_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/env/lifetime.h"
#include "common/object_store/object_store.h"
#include "server/object_storage/backup/backup_options.h"
#include "server/object_storage/backup/object_keys.h"

namespace varve::server {

// The broker's own store or another one. The caller must have checked that it may be read.
absl::StatusOr<ObjectStore*> OpenSource(const BackupOptions& options, const std::string& url);

// Explains a missing object. `done` gets OK if the store still has the point's manifest,
// INVALID_CONFIG if the point has expired, and a store error if the whole backup is gone.
void CheckPointRemains(ObjectStore& store, const PointName& point, Executor& reply,
                       ObjectStore::Done done);

// Repeats the calls that fail for a passing fault. Confined to `home`, which must also be the
// `reply` of every call.
class SourceStore final : public ObjectStore {
 public:
  using Report = std::function<void(const absl::Status& why)>;

  // A call is repeated for at most `patience`. `report` may be empty; it gets a fault at most every
  // ten seconds.
  SourceStore(ObjectStore& store, Executor& home, const Clock& clock, Nanos patience,
              Report report = {})
      : store_(store),
        home_(home),
        clock_(clock),
        patience_(patience),
        report_(std::move(report)) {}

  // From now on an object counts as missing only while this point remains, so that neither its
  // expiry nor an unmounted directory passes for a loss that may be accepted.
  void Watch(const PointName& point) { point_ = point; }

  void Put(std::string key, std::shared_ptr<ObjectSource> source, Executor& reply,
           Done done) override;
  void Get(std::string key, ObjectRange range, Executor& reply, GetDone done) override;
  void List(ObjectQuery query, Executor& reply, ListDone done) override;
  void Delete(std::string key, Executor& reply, Done done) override;
  [[nodiscard]] std::string url() const override { return store_.url(); }

 private:
  template <class Result>
  using Answer = absl::AnyInvocable<void(Result)>;
  template <class Result>
  void Try(std::function<void(Answer<Result>)> call, Answer<Result> done, MonoTime since);

  ObjectStore& store_;
  Executor& home_;
  const Clock& clock_;
  const Nanos patience_;
  const Report report_;
  std::optional<PointName> point_;
  MonoTime next_report_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SOURCE_STORE_H_
