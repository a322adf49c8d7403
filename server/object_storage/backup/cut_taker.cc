#include "server/object_storage/backup/cut_taker.h"

#include <algorithm>
#include <memory>
#include <mutex>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/object_storage/backup/archive_audits.h"
#include "server/partition/log/archive_edits.h"
#include "server/partition/log/archiver.h"
#include "server/partition/partition_host.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {
namespace {

using ReplicaList = google::protobuf::RepeatedPtrField<stored::BackupReplica>;
using NotedTerms = std::map<std::pair<GroupId, ReplicaId>, uint64_t>;

struct SharedCuts {
  std::mutex mutex;
  stored::BackupAnswer answer;
  std::vector<ArchivedRange> archives;
};

void NoteVoters(const std::vector<ReplicaId>& voters, ReplicaList* out) {
  for (const ReplicaId voter : voters) {
    stored::BackupReplica* added = out->Add();
    added->set_node(voter.node.value());
    added->set_epoch(voter.epoch.value());
  }
}

// The image of a tiered log begins with the newest segment before which everything is archived,
// and whose derived state is saved. That state names the archived segments.
void LeaveOutArchived(const Partition& partition, const ArchiveList& list, stored::LogCut* cut) {
  cut->set_archive_bytes(list.bytes());
  cut->set_newest_upload_ms(NewestUploadTime(list).value());
  const storage::PartitionLog& log = partition.log();
  const std::vector<storage::SavedState> saves = log.SavedStates();
  for (const storage::SegmentSpan& segment : log.Segments()) {
    if (segment.base_offset > list.end() || segment.first_index > Index(cut->last_index())) break;
    const std::optional<Term> previous = log.TermAt(segment.first_index - 1);
    if (!previous || segment.first_index <= log.consistent_from() ||
        !std::ranges::binary_search(saves, segment.first_index, {}, &storage::SavedState::index))
      continue;
    cut->set_start_index(segment.first_index.value());
    cut->set_start_offset(std::max(cut->start_offset(), segment.base_offset.value()));
    cut->set_previous_term(previous->value());
  }
}

uint32_t ArchiveChecksumOf(const ArchiveList& list) {
  std::string bytes;
  ByteWriter out(&bytes);
  out.Put(list.start.value());
  PutArchiveRows(list.rows, &out);
  return Crc32c(bytes);
}

void NoteReplica(const Partition& partition, MonoTime held_since, SharedCuts* cuts) {
  stored::NotedCuts* out = cuts->answer.mutable_cuts();
  if (!partition.suspicion().ok()) return;
  const raft::Core& core = partition.core();
  out->add_group_ids(partition.group().value());
  out->add_epochs(partition.self().epoch.value());
  out->add_terms(core.term().value());
  // A replica that began to lead during the hold may have entries that were proposed after the cut.
  if (!partition.serving() || partition.role_since() >= held_since) return;
  if (partition.archiver() != nullptr && !partition.state().current()) return;
  stored::LedCut& led = *out->add_led();
  led.set_term(core.term().value());
  led.set_log_bytes(partition.size_bytes());
  led.set_consistent_from(partition.log().consistent_from().value());
  NoteVoters(core.log().configuration().voters, led.mutable_voters());
  NoteVoters(core.log().configuration().outgoing, led.mutable_outgoing());
  const LogStart start = partition.log().start();
  stored::LogCut& cut = *led.mutable_cut();
  cut.set_group_id(partition.group().value());
  cut.set_start_index(start.index.value());
  cut.set_start_offset(start.offset.value());
  cut.set_previous_term(start.previous_term.value());
  cut.set_last_index(core.commit_index().value());
  cut.set_last_term(core.log().TermAt(core.commit_index()).value_or(Term{}).value());
  if (partition.archived() == nullptr || !partition.state().current()) return;
  LeaveOutArchived(partition, *partition.archived(), &cut);
  cut.set_archive_crc(ArchiveChecksumOf(*partition.archived()));
  led.set_has_archive(true);
  cuts->archives.push_back(WholeArchiveOf(partition));
}

bool MajorityConfirms(const stored::LedCut& led, const ReplicaList& voters,
                      const NotedTerms& terms) {
  int confirming = 0;
  for (const stored::BackupReplica& voter : voters) {
    const auto at = terms.find(
        {GroupId(led.cut().group_id()), {NodeId(voter.node()), ReplicaEpoch(voter.epoch())}});
    if (at != terms.end() && at->second <= led.term()) ++confirming;
  }
  return voters.empty() || 2 * confirming > voters.size();
}

}  // namespace

void CutTaker::Hold(RoundId round, Nanos limit) {
  EndHold();
  if (!Planted(Defect::kCutWithoutHold)) parts_.host.hold().Begin();
  round_ = round;
  began_ = parts_.clock.Now();
  timer_.Arm(std::clamp<Nanos>(limit, 0, kLongestHold), [this] { EndHold(); });
}

void CutTaker::EndHold() {
  ++holds_;
  round_.reset();
  timer_.Cancel();
  parts_.host.hold().End();
}

void CutTaker::Release(RoundId round, Reply<stored::BackupAnswer> reply) {
  const absl::Status lapsed =
      MakeError(Reason::DEADLINE_EXCEEDED, "the hold on proposals ended before the cut was noted");
  if (round_ != round) return reply(lapsed);
  auto cuts = std::make_shared<SharedCuts>();
  auto finish = [this, cuts, lapsed, round, hold = holds_, reply = std::move(reply)]() mutable {
    if (hold != holds_) return reply(lapsed);
    EndHold();
    noted_round_ = round;
    archives_ = std::move(cuts->archives);
    reply(std::move(cuts->answer));
  };
  parts_.host.ForEach(
      [cuts, since = began_](const Partition& partition) {
        const std::lock_guard lock(cuts->mutex);
        NoteReplica(partition, since, cuts.get());
      },
      lifetime_.GuardOn(parts_.home, std::move(finish)));
}

absl::StatusOr<std::vector<ArchivedRange>> CutTaker::ArchivesAt(RoundId round) const {
  if (round == noted_round_) return archives_;
  return MakeError(Reason::CANCELLED, "another round has begun");
}

std::map<GroupId, ConfirmedCut> ConfirmCuts(const std::map<NodeId, stored::NotedCuts>& noted) {
  NotedTerms terms;
  for (const auto& [node, cuts] : noted) {
    const int count = std::min({cuts.group_ids_size(), cuts.epochs_size(), cuts.terms_size()});
    for (int i = 0; i < count; ++i)
      terms[{GroupId(cuts.group_ids(i)), {node, ReplicaEpoch(cuts.epochs(i))}}] = cuts.terms(i);
  }
  std::map<GroupId, ConfirmedCut> out;
  for (const auto& [node, cuts] : noted) {
    for (const stored::LedCut& led : cuts.led()) {
      const bool confirmed = MajorityConfirms(led, led.voters(), terms) &&
                             MajorityConfirms(led, led.outgoing(), terms);
      if (!confirmed && !Planted(Defect::kCutUnconfirmed)) continue;
      ConfirmedCut& best = out[GroupId(led.cut().group_id())];
      if (led.term() > best.led.term()) best = {node, led};
    }
  }
  return out;
}

}  // namespace varve::server
