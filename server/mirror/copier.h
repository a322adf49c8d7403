// Copier: copies the partitions of one mirror that this broker leads.
#ifndef VARVE_SERVER_MIRROR_COPIER_H_
#define VARVE_SERVER_MIRROR_COPIER_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/mirror/partition_copy.h"

namespace varve::server::mirror {

// It has one fetch in flight for each broker of the source, while the appends of earlier responses
// replicate, and a second one for starved partitions. Confined to the runtime's executor.
class Copier {
 public:
  Copier(LocalCluster& local, const SourceParts& source, const stored::MirrorValue& mirror);

  // Call it when the metadata or a leader has changed. `topics` are those of the mirror.
  void Reconcile(const stored::MirrorValue& mirror, const std::vector<TopicRef>& topics);
  // Adds its partitions and their problems.
  void Describe(pb::Mirror* out) const;
  [[nodiscard]] uint64_t copied_bytes() const { return copied_bytes_; }

 private:
  using Copies = std::vector<std::shared_ptr<PartitionCopy>>;

  Job ConfirmCopies();
  Job RouteCopies();
  Job Route(Copies copies);
  Job FetchLoop(std::string address, bool starved);
  // Returns the bytes of records that it received.
  Async<size_t> FetchOnce(Copies copies, std::vector<FetchFrom> asked, Nanos max_wait);
  Job ResolveOutOfRange(Copies copies, std::vector<FetchFrom> asked);
  [[nodiscard]] size_t FetchBytes() const;

  LocalCluster& local_;
  const pb::MirrorSpec spec_;
  const std::string cluster_id_;
  SourceClient source_;
  uint64_t copied_bytes_ = 0;
  MonoTime next_fetch_;  // under a rate limit
  std::map<GroupId, std::shared_ptr<PartitionCopy>> copies_;
  std::map<std::pair<std::string, bool>, Job> fetchers_;  // by the arguments of FetchLoop
  Job confirming_;
  Job routing_;
};

// The problem if `metadata` is of another cluster than the one that the mirror was created for.
std::optional<Problem> CheckSameCluster(const std::string& cluster_id,
                                        const SourceMetadata& metadata);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_COPIER_H_
