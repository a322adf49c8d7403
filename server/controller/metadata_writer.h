// MetadataWriter: proposes the controller's changes, and owns the counters of the cluster's record.
#ifndef VARVE_SERVER_CONTROLLER_METADATA_WRITER_H_
#define VARVE_SERVER_CONTROLLER_METADATA_WRITER_H_

#include <vector>

#include "common/env/lifetime.h"
#include "server/controller/controller_parts.h"

namespace varve::server {

// Group ids, producer ids and the feature level share one record. Every proposal of that record
// must include the proposals that are still in flight.
class MetadataWriter {
 public:
  using Done = KeyedLog::Done;
  using ProducerIdsDone = absl::AnyInvocable<void(absl::StatusOr<ProducerIdBlock>)>;

  explicit MetadataWriter(const ControllerParts& parts) : parts_(parts) {}

  // Call whenever this broker becomes the controller.
  void Begin();
  void Stop() { lifetime_.Renew(); }

  // Answered when the changes are committed.
  void Propose(const std::vector<EntityChange>& changes, Done done);
  // Answered when they are applied. Reserves the disk space that they need.
  void ProposeAndFold(const std::vector<EntityChange>& changes, Done done);
  // The same for changes that a starting broker waits for before it serves.
  void ProposeBeforeServing(const std::vector<EntityChange>& changes, Done done);
  [[nodiscard]] bool delays_serving() const { return awaited_proposals_ > 0; }
  // Wraps a callback so that it first emits the event if the proposal has succeeded.
  [[nodiscard]] Done Announcing(Event event, Done done) const;

  // Returns the first of so many unused group ids. The caller must propose ClusterChange.
  GroupId TakeGroups(size_t count);
  [[nodiscard]] GroupId next_group() const { return next_group_; }
  [[nodiscard]] EntityChange ClusterChange() const;
  void TakeProducerIds(ProducerIdsDone done);

  // The cluster's level, or the higher one that is being proposed.
  [[nodiscard]] uint32_t feature_level() const;
  [[nodiscard]] bool changes_level() const { return proposed_level_ != 0; }
  // Also creates the cluster's record if there is none. Requires that no level is being proposed.
  void ProposeFeatureLevel(uint32_t level, Done done);

 private:
  Done ReserveSpace(const std::vector<EntityChange>& changes, Done done);

  const ControllerParts parts_;
  GroupId next_group_;
  int64_t next_producer_ = 0;
  uint32_t proposed_level_ = 0;
  size_t awaited_proposals_ = 0;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_METADATA_WRITER_H_
