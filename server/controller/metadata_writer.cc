#include "server/controller/metadata_writer.h"

#include <algorithm>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/new_history.h"
#include "server/controller/cluster_load.h"
#include "server/controller/settings_control.h"
#include "varve/state/v1/backup.pb.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {
namespace {

namespace state = varve::state::v1;

constexpr int64_t kProducerIdBlock = 1'000;
// The first level whose metadata says whether the cluster has used an object store.
constexpr uint32_t kStoreMemoryLevel = 9;

}  // namespace

void MetadataWriter::Begin() {
  next_group_ = std::max(next_group_, parts_.fold.next_group());
  // A recovery or a disk image may have taken the latest blocks out of the metadata.
  next_producer_ = FirstProducerIdAfter(std::max(next_producer_, parts_.fold.next_producer()),
                                        parts_.random.Next());
}

MetadataWriter::Done MetadataWriter::ReserveSpace(const std::vector<EntityChange>& changes,
                                                  Done done) {
  parts_.load.Reserve(changes);
  return [this, alive = lifetime_.token(), done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired() && !status.ok()) parts_.load.DropReservations();
    done(std::move(status));
  };
}

void MetadataWriter::Propose(const std::vector<EntityChange>& changes, Done done) {
  parts_.log.Propose(KeyedChanges(changes), parts_.log.deciding_in(), std::move(done));
}

void MetadataWriter::ProposeAndFold(const std::vector<EntityChange>& changes, Done done) {
  parts_.log.ProposeAndFold(KeyedChanges(changes), parts_.log.deciding_in(),
                            ReserveSpace(changes, std::move(done)));
}

EntityChange MetadataWriter::ClusterChange() const {
  state::ClusterValue value;
  value.set_cluster_id(StoredId(parts_.options.cluster));
  value.set_next_group_id(next_group_.value());
  value.set_feature_level(feature_level());
  value.set_next_producer_id(next_producer_);
  // The first controller that finds none takes the id of its directory, which is random.
  const DirectoryId generation = parts_.catalogue.generation();
  value.set_generation(StoredId(generation.empty() ? parts_.options.directory : generation));
  return {ClusterKey(), value.SerializeAsString()};
}

// Given once it is folded: a later controller begins above it.
void MetadataWriter::TakeProducerIds(ProducerIdsDone done) {
  if (absl::Status status = parts_.log.CheckDeciding(); !status.ok())
    return done(std::move(status));
  const int64_t first = next_producer_;
  next_producer_ += kProducerIdBlock;
  ProposeAndFold({ClusterChange()}, [done = std::move(done), first](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    done(ProducerIdBlock{first, first + kProducerIdBlock});
  });
}

MetadataWriter::Done MetadataWriter::Announcing(Event event, Done done) const {
  return [this, alive = lifetime_.token(), event = std::move(event),
          done = std::move(done)](absl::Status status) mutable {
    if (status.ok() && !alive.expired()) parts_.view.events().Emit(event);
    done(std::move(status));
  };
}

GroupId MetadataWriter::TakeGroups(size_t count) {
  return std::exchange(next_group_, next_group_ + count);
}

void MetadataWriter::ProposeBeforeServing(const std::vector<EntityChange>& changes, Done done) {
  ++awaited_proposals_;
  ProposeAndFold(changes, [this, alive = lifetime_.token(),
                           done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired()) {
      --awaited_proposals_;
      parts_.metadata.shard().Post(lifetime_.Guard([this] { parts_.log.Pump(); }));
    }
    done(std::move(status));
  });
}

uint32_t MetadataWriter::feature_level() const {
  return std::max(parts_.catalogue.feature_level(), proposed_level_);
}

void MetadataWriter::ProposeFeatureLevel(uint32_t level, Done done) {
  proposed_level_ = level;
  std::vector<EntityChange> changes = {ClusterChange(), FeatureLevelChange(level)};
  if (level >= kFeatureLevel13 && parts_.catalogue.settings().stored() == nullptr)
    changes.push_back(ClusterSettingsChange(FirstSettings(parts_)));
  // Earlier levels did not record that they used a store, and it may not be mounted just now.
  if (parts_.catalogue.feature_level() < kStoreMemoryLevel &&
      !parts_.catalogue.generation().empty() && parts_.host.has_archive()) {
    state::ObjectStoreValue store;
    store.set_had_store(true);
    changes.push_back({ObjectStoreKey(), store.SerializeAsString()});
  }
  ProposeBeforeServing(changes, [this, alive = lifetime_.token(),
                                 done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired()) proposed_level_ = 0;
    done(std::move(status));
  });
}

}  // namespace varve::server
