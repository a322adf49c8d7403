#include "server/object_storage/backup/restore/inheriting_store.h"

#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/env/lifetime.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/restore/source_store.h"

namespace varve::server {
namespace {

class StoreWithInheritance final : public ObjectStore {
 public:
  StoreWithInheritance(BackupOptions options, const Catalogue& catalogue)
      : options_(std::move(options)), catalogue_(catalogue) {}

  void Put(std::string key, std::shared_ptr<ObjectSource> source, Executor& reply,
           Done done) override {
    options_.store->Put(std::move(key), std::move(source), reply, std::move(done));
  }
  void Get(std::string key, ObjectRange range, Executor& reply, GetDone done) override;
  void List(ObjectQuery query, Executor& reply, ListDone done) override {
    options_.store->List(std::move(query), reply, std::move(done));
  }
  void Delete(std::string key, Executor& reply, Done done) override {
    options_.store->Delete(std::move(key), reply, std::move(done));
  }
  [[nodiscard]] std::string url() const override { return options_.store->url(); }

 private:
  // `name` follows the generation's prefix in the key.
  void GetInherited(const InheritedHistory& history, const std::string& name, ObjectRange range,
                    Executor& reply, GetDone done);

  const BackupOptions options_;
  const Catalogue& catalogue_;
  Lifetime lifetime_;  // never renewed, so any thread may use it
};

// The history is looked up first, because the copy may end between the two reads.
void StoreWithInheritance::Get(std::string key, ObjectRange range, Executor& reply, GetDone done) {
  const std::shared_ptr<const InheritedHistory> history = catalogue_.inherited_history();
  if (history == nullptr) return options_.store->Get(std::move(key), range, reply, std::move(done));
  const DirectoryId generation = catalogue_.generation();
  const std::optional<UploadId> upload = UploadOfKey(generation, key);
  if (!upload || !history->groups.contains(upload->first))
    return options_.store->Get(std::move(key), range, reply, std::move(done));
  auto take = [this, history, name = key.substr(ArchivePrefix(generation).size()), range, &reply,
               done = std::move(done)](absl::StatusOr<ObjectPart> part) mutable {
    if (!absl::IsNotFound(part.status())) return done(std::move(part));
    GetInherited(*history, name, range, reply, std::move(done));
  };
  options_.store->Get(std::move(key), range, reply, lifetime_.Guard(std::move(take)));
}

// A source that is not mounted lacks every object, and has lost none.
void StoreWithInheritance::GetInherited(const InheritedHistory& history, const std::string& name,
                                        ObjectRange range, Executor& reply, GetDone done) {
  const absl::StatusOr<ObjectStore*> source = OpenSource(options_, history.store_url);
  if (!source.ok()) return done(StoreError(StoreFault::kRefused, MessageOf(source.status())));
  const PointName point = ParsePointKey(history.point_key).value_or(PointName{});
  auto take = [store = *source, point, &reply,
               done = std::move(done)](absl::StatusOr<ObjectPart> part) mutable {
    if (!absl::IsNotFound(part.status())) return done(std::move(part));
    CheckPointRemains(
        *store, point, reply,
        [missing = part.status(), answer = std::move(done)](const absl::Status& remains) mutable {
          answer(StoreFaultOf(remains) == StoreFault::kNone ? missing : remains);
        });
  };
  (*source)->Get(ArchivePrefix(point.generation) + name, range, reply,
                 lifetime_.Guard(std::move(take)));
}

}  // namespace

std::unique_ptr<ObjectStore> InheritingStore(BackupOptions options, const Catalogue& catalogue) {
  return std::make_unique<StoreWithInheritance>(std::move(options), catalogue);
}

}  // namespace varve::server
