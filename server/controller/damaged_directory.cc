#include "server/controller/damaged_directory.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "storage/directory/set_aside.h"

namespace varve::server {
namespace {

// What brokers said of one group.
using Witnesses = std::map<ReplicaId, const GroupCopies*>;

std::map<GroupId, Witnesses> ByGroup(const LossAnswers& answers) {
  std::map<GroupId, Witnesses> out;
  for (const auto& [node, answer] : answers) {
    if (!answer.ok()) continue;
    for (const GroupCopies& copies : answer->groups)
      if (copies.epoch != ReplicaEpoch{})
        out[copies.group].emplace(ReplicaId{node, copies.epoch}, &copies);
  }
  return out;
}

// The leader for whom a majority speaks, each with a copy of its own that is whole; 0: there is
// none. One of that majority knows of every later term, so that no former leader is believed.
NodeId LeaderWithMajority(const Witnesses& witnesses) {
  Term newest;
  for (const auto& [replica, copies] : witnesses) newest = std::max(newest, copies->term);
  for (const auto& [replica, copies] : witnesses) {
    if (copies->majority == 0 || copies->term != newest) continue;
    const auto whole =
        std::count_if(copies->holders.begin(), copies->holders.end(), [&](ReplicaId holder) {
          const auto at = witnesses.find(holder);
          return at != witnesses.end() && at->second->whole;
        });
    if (static_cast<uint32_t>(whole) >= copies->majority) return replica.node;
  }
  return {};
}

// What asking again cannot change.
bool ForbidsReturn(const absl::Status& status) {
  switch (ReasonOf(status)) {
    case Reason::FOREIGN_CLUSTER:
    case Reason::FOREIGN_DIRECTORY:
    case Reason::UNKNOWN_BROKER:
    case Reason::BROKER_LEFT:
      return true;
    default:
      return false;
  }
}

}  // namespace

std::string WhyNotDispensable(const LossAnswers& answers) {
  std::string refused;
  for (const auto& [node, answer] : answers)
    if (!answer.ok()) refused += StrCat("; node ", node, ": ", MessageOf(answer.status()));
  const std::map<GroupId, Witnesses> groups = ByGroup(answers);
  const auto metadata = groups.find(kMetadataGroup);
  const NodeId controller =
      metadata == groups.end() ? NodeId{} : LeaderWithMajority(metadata->second);
  if (controller == NodeId{})
    return StrCat("no controller with a majority of the other brokers answers", refused);
  size_t lacking = 0;
  GroupId first;
  for (const GroupCopies& copies : answers.at(controller)->groups) {
    const auto at = groups.find(copies.group);
    if (at != groups.end() && LeaderWithMajority(at->second) != NodeId{}) continue;
    if (lacking++ == 0) first = copies.group;
  }
  if (lacking == 0) return {};
  return StrCat("of ", lacking,
                " of its partitions no majority on other brokers holds everything (",
                "the first is group ", first, ")", refused);
}

DamagedDirectory::DamagedDirectory(DamagedDirectoryOptions options, FileSystem& files,
                                   PeerClient& client, Executor& home, const Clock& clock)
    : options_(std::move(options)), files_(files), client_(client), home_(home), clock_(clock) {}

void DamagedDirectory::Run(Progress progress, Done done) {
  progress_ = std::move(progress);
  done_ = std::move(done);
  if (absl::Status status = Prepare(); !status.ok())
    return std::exchange(done_, nullptr)(std::move(status));
  patience_ends_ = clock_.Now() + options_.patience;
  Ask();
}

absl::Status DamagedDirectory::Prepare() {
  VARVE_ASSIGN_OR_RETURN(const storage::DirectoryIdentity owner,
                         storage::FindOwner(files_, options_.path));
  if (owner.node != options_.node)
    return MakeError(Reason::FOREIGN_DIRECTORY, "it belongs to node ", owner.node);
  VARVE_RETURN_IF_ERROR(storage::CheckRoomAside(files_, options_.path));
  question_ = {owner.node, owner.cluster, owner.directory};
  known_ = BrokersOf(options_.seeds);
  if (std::all_of(known_.begin(), known_.end(),
                  [&](const BrokerInfo& broker) { return broker.node == options_.node; }))
    return MakeError(Reason::UNAVAILABLE,
                     "bootstrap.nodes names no other broker; if the cluster has others, add them");
  return absl::OkStatus();
}

void DamagedDirectory::Ask() {
  answers_.clear();
  missing_ = 0;
  for (const BrokerInfo& broker : known_) missing_ += broker.node == options_.node ? 0 : 1;
  for (const BrokerInfo& broker : known_) {
    if (broker.node == options_.node) continue;
    client_.Call(
        broker.peer_address, question_, options_.ask_timeout,
        lifetime_.GuardOn(home_, std::bind_front(&DamagedDirectory::OnAnswer, this, broker.node)));
  }
}

void DamagedDirectory::OnAnswer(NodeId node, absl::StatusOr<CheckLossReply> answer) {
  if (answer.ok() && answer->node != node)
    answer = MakeError(Reason::UNAVAILABLE, "node ", answer->node, " answers at its address");
  answers_.insert_or_assign(node, std::move(answer));
  if (--missing_ == 0) Judge();
}

void DamagedDirectory::Judge() {
  bool all_answer = true;
  for (const auto& [node, answer] : answers_) {
    if (answer.ok()) known_ = MergedBrokers(std::move(known_), answer->brokers);
    if (ForbidsReturn(answer.status())) return std::exchange(done_, nullptr)(answer.status());
    all_answer = all_answer && answer.ok();
  }
  std::string why = WhyNotDispensable(answers_);
  const MonoTime now = clock_.Now();
  if (why.empty()) {
    if (!dispensable_since_) dispensable_since_ = now;
    if (now - *dispensable_since_ < options_.settled_after) return AskLater();
    return std::exchange(done_, nullptr)(storage::SetAside(files_, options_.path));
  }
  dispensable_since_.reset();
  if (!all_answer && options_.awaits_silent) patience_ends_ = now + options_.patience;
  if (now >= patience_ends_)
    return std::exchange(done_, nullptr)(MakeErrorText(Reason::UNAVAILABLE, why));
  if (why != waiting_for_) progress_(why);
  waiting_for_ = std::move(why);
  AskLater();
}

void DamagedDirectory::AskLater() {
  home_.RunAt(clock_.Now() + options_.retry, lifetime_.Guard([this] { Ask(); }));
}

}  // namespace varve::server
