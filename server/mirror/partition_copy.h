// PartitionCopy: the copy of one partition, while this broker leads it in one term.
#ifndef VARVE_SERVER_MIRROR_PARTITION_COPY_H_
#define VARVE_SERVER_MIRROR_PARTITION_COPY_H_

#include <list>
#include <optional>

#include "server/mirror/local_cluster.h"
#include "server/mirror/source_client.h"

namespace varve::server::mirror {

// The local log's end is the only cursor: every append names its offset and term, and after any
// failure the copy starts again from the log. Confined to the runtime's executor.
class PartitionCopy {
 public:
  PartitionCopy(LocalCluster& local, TopicRef topic, PartitionId partition, Term term,
                uint64_t& copied_bytes);

  [[nodiscard]] const PartitionName& name() const { return name_; }
  [[nodiscard]] Term term() const { return term_; }
  void SetTopic(TopicRef topic) { topic_ = std::move(topic); }
  // The broker has seen the metadata as of a time in this term, so the topic was not promoted under
  // an earlier leader. Nothing is fetched before.
  void Confirm() { confirmed_ = true; }
  [[nodiscard]] bool confirmed() const { return confirmed_; }

  [[nodiscard]] bool WantsRoute() const;
  // Takes the route from fresh metadata, or finds that the topic is gone or another one.
  void Route(const SourceMetadata& metadata);
  // Null unless the copy has a route and no fault.
  [[nodiscard]] const SourceRoute* route() const;
  // Nothing while the position is being read, or too many bytes are in flight.
  [[nodiscard]] std::optional<FetchFrom> NextFetch() const;
  // Whether fetches below the source's end keep returning nothing. Compaction may have removed the
  // last records, or other partitions may fill the responses, so fetch it apart from those.
  [[nodiscard]] bool starved() const;

  // These take the answer to `asked`, and ignore it if the copy has started again meanwhile.
  // `alone`: no other partition of the response had records.
  Job Take(FetchFrom asked, FetchedPartition fetched, bool alone);
  void TakeOutOfRange(const FetchFrom& asked, Offset source_start);
  // The copy needs a new route and compares its last record again. A problem that lasts is
  // reported.
  void Interrupt(std::optional<Problem> problem);

  void Describe(pb::Mirror* out) const;

 private:
  struct Trouble {
    Problem problem;
    MonoTime since;
  };
  struct LastRecord {
    RecordDigest digest;
    WallTime appended;
  };
  // A series of fetches that returned nothing for offsets that the source has used.
  struct EmptyFetches {
    Offset to;
    MonoTime since;
    int conclusive = 0;
  };
  using FoundRecord = std::optional<LastRecord>;

  void Restart();
  Job ReadPosition();
  Async<absl::Status> TryReadPosition();
  AsyncOr<FoundRecord> FindLastRecord(Offset start, Offset end);
  AsyncOr<FoundRecord> FindRecordFrom(Offset from, Offset end);
  [[nodiscard]] bool IsCurrent(const FetchFrom& asked) const;
  bool ShowsFinalGap(const FetchedPartition& fetched, bool alone);
  // False if the step is put off, or the copy has stopped.
  bool ApplyUnlessInDoubt(CopyStep step, Offset last_stable);
  void NoteSourceBounds(const FetchedPartition& fetched);
  void AdaptFetchBytes(size_t received, const CopyStep& step);
  void NoteProgress();
  void Apply(CopyStep step);
  Job Append(std::vector<CopiedBatch> batches, Offset end);
  Job Trim(Offset before);
  [[nodiscard]] std::optional<Problem> FindNewDoubt(const CopyStep& step) const;
  [[nodiscard]] bool HasFault(std::string_view code, Offset end) const;
  [[nodiscard]] bool PrecedesMirror(Offset source_start) const;
  void Stop(Problem problem);
  Job StoreFault(Problem problem, Offset end);
  void NoteTrouble(std::optional<Trouble>* trouble, Problem problem) const;
  [[nodiscard]] const stored::MirrorFault* FindFault(std::string_view code) const;
  [[nodiscard]] bool stopped() const;

  LocalCluster& local_;
  TopicRef topic_;
  const PartitionName name_;
  const GroupId group_;
  const Term term_;
  uint64_t& copied_bytes_;
  bool confirmed_ = false;

  std::optional<SourceRoute> route_;
  MonoTime retry_at_;
  std::optional<CopyPosition> position_;
  std::optional<CopyPosition> first_position_;  // as it was read from the log
  std::optional<LocalLog> log_;
  size_t bytes_in_flight_ = 0;
  size_t fetch_bytes_ = 256 * limits::kKiB;
  int useless_responses_ = 0;
  std::optional<EmptyFetches> empty_fetches_;
  // Whether the copy has begun at the source's log start; from then on a jump is reported.
  bool begun_ = false;

  std::optional<MonoTime> answered_;  // the last good response since the last interruption
  Offset source_end_{-1};
  Offset source_stable_{-1};
  MonoTime caught_up_;  // the copy has every record that the source had committed by then
  std::optional<std::pair<Offset, MonoTime>>
      goal_;  // the next value of `caught_up_`, and its offset
  // The source's last stable offset while it is below its end, and since when.
  std::optional<std::pair<Offset, MonoTime>> held_;
  std::optional<MonoTime> complete_at_;  // like `caught_up_`, but it may lie before this term

  std::optional<Trouble> source_trouble_;
  std::optional<Trouble> local_trouble_;
  std::optional<Problem> unstored_fault_;
  std::optional<Problem> overtaken_;  // by the source's retention, during the first copy

  // Last, because they use the members above.
  Job reading_;
  Job trimming_;
  Job storing_fault_;
  Job storing_doubt_;
  std::list<Job> appends_;
};

// Why `topic` cannot follow the topic of its name at the source, if so.
std::optional<Problem> CheckSameTopic(const TopicEntry& topic, const SourceMetadata& metadata);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_PARTITION_COPY_H_
