#include "server/object_storage/backup/restore/share_exchange.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/backup_service.h"
#include "server/controller/entity_key.h"
#include "server/controller/formation.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

constexpr Nanos kSharePollInterval = 100 * kMillisecond;
constexpr size_t kMaxRestorePlanBytes = size_t{64} << 20;

// A directory that has begun to load has less space left than its share may take.
bool TakeShare(const ShareExchange::Answers& answers, stored::RestoreShare* share) {
  const auto answer = answers.find(NodeId(share->node()));
  stored::RestoreShare told;
  if (answer == answers.end() || !told.ParseFromString(answer->second.restore) ||
      told.node() != share->node() || told.directory_id().size() != sizeof(DirectoryId::bytes))
    return false;
  if (told.directory_id() == share->directory_id())
    told.set_free_bytes(std::max(told.free_bytes(), share->free_bytes()));
  *share = std::move(told);
  return true;
}

}  // namespace

stored::RestoreShare ShareExchange::OwnShare() const {
  stored::RestoreShare share;
  share.set_node(parts_.directory.identity().node.value());
  share.set_directory_id(StoredId(parts_.directory.identity().directory));
  const storage::SpaceStats space = parts_.directory.space_stats();
  const uint64_t unfilled = space.reserve_target - std::min(space.reserve, space.reserve_target);
  const uint64_t free = FreeBytesAt(parts_.files, parts_.path);
  share.set_free_bytes(free - std::min(free, unfilled));
  if (parts_.formation == nullptr) return share;
  const BrokerInfo& self = parts_.formation->options().self;
  share.set_peer_address(self.peer_address);
  share.set_rack(self.rack);
  share.set_max_feature_level(self.max_feature_level);
  return share;
}

void ShareExchange::Announce(std::string note) const {
  parts_.formation->AnnounceRestore(std::move(note));
}

void ShareExchange::NoteWait(std::string what) {
  if (what != waiting_for_) options_.report_wait(what);
  waiting_for_ = std::move(what);
}

Async<ShareExchange::Answers> ShareExchange::Poll(bool pauses) const {
  const MonoTime when = parts_.clock.Now() + (pauses ? kSharePollInterval : 0);
  co_await SleepUntil(parts_.home, when);
  const FormationOptions& formation = parts_.formation->options();
  Answers answers;
  std::vector<Async<void>> calls;
  for (const SeedNode& seed : formation.seeds)
    if (seed.node != formation.self.node) calls.push_back(Ask(seed, &answers));
  for (const Async<void>& call : calls) co_await call;
  co_return answers;
}

Async<void> ShareExchange::Ask(const SeedNode& seed, Answers* answers) const {
  const FormationOptions& formation = parts_.formation->options();
  const NodeId node = seed.node;
  const Future<absl::StatusOr<HelloReply>> hello(parts_.home);
  parts_.formation->client().Call(
      seed.address, HelloRequest{formation.self.node, parts_.directory.identity().cluster},
      formation.ask_timeout, hello.Setter());
  absl::StatusOr<HelloReply> answer = co_await hello;
  if (answer.ok() && answer->node == node) (*answers)[node] = *std::move(answer);
}

std::string ShareExchange::PlanPath() const { return JoinPath(parts_.path, "restore-plan"); }

absl::Status ShareExchange::Resume(RestorePlan* plan) const {
  const absl::StatusOr<std::string> bytes =
      ReadWholeFile(parts_.files, PlanPath(), kMaxRestorePlanBytes);
  if (absl::IsNotFound(bytes.status())) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(bytes.status());
  RestorePlan saved;
  if (!saved.ParseFromString(*bytes) || saved.point_key() != plan->point_key() ||
      saved.shares().empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, PlanPath(),
                     " is damaged: empty the data directories, and begin again");
  saved.mutable_shares(0)->set_free_bytes(
      std::max(saved.shares(0).free_bytes(), plan->shares(0).free_bytes()));
  for (const stored::RestoreShare& share : plan->shares())
    if (std::ranges::count(saved.shares(), share.node(), &stored::RestoreShare::node) == 0)
      *saved.add_shares() = share;
  if (saved.offset_gap() != plan->offset_gap())
    return MakeError(
        Reason::CONFIG_FILE_INVALID, "this restore has begun with restore.offset_gap=",
        saved.offset_gap() > kMaxRestoreOffsetGap ? "random" : StrCat(saved.offset_gap()),
        ": keep that, or empty the data directories");
  saved.set_term(plan->term());
  saved.set_defers_history(saved.defers_history() || plan->defers_history());
  *plan = std::move(saved);
  return absl::OkStatus();
}

absl::Status ShareExchange::Save(const RestorePlan& plan) const {
  return ReplaceFile(parts_.files, PlanPath(), plan.SerializeAsString());
}

void ShareExchange::Forget() const { parts_.files.RemoveFile(PlanPath()).IgnoreError(); }

void ShareExchange::AnnouncePlan(RestorePlan plan) const {
  if (parts_.formation == nullptr) return;
  for (stored::RestoreShare& share : *plan.mutable_shares()) {
    share.clear_loaded_group_ids();
    share.clear_loaded_times_ms();
  }
  Announce(plan.SerializeAsString());
}

// Without a Formation the metadata log exists already, so the saved plan has every report.
AsyncStatus ShareExchange::AwaitShares(RestorePlan* plan, std::string what,
                                       std::function<bool(const stored::RestoreShare&)> ready) {
  for (int i = 1; i < plan->shares_size(); ++i) {
    const NodeId node(plan->shares(i).node());
    const bool reachable =
        parts_.formation != nullptr &&
        std::ranges::count(parts_.formation->options().seeds, node, &SeedNode::node) > 0;
    if (!reachable && (parts_.formation != nullptr || !ready(plan->shares(i))))
      co_return MakeError(Reason::CONFIG_FILE_INVALID, "node ", node,
                          " has a share of this restore: start with the former settings, or "
                          "empty the data directories");
  }
  if (plan->shares_size() == 1 || parts_.formation == nullptr) co_return absl::OkStatus();
  AnnouncePlan(*plan);
  for (bool pauses = false;; pauses = true) {
    const Answers answers = co_await Poll(pauses);
    std::string late;
    for (int i = 1; i < plan->shares_size(); ++i) {
      const bool answered = TakeShare(answers, plan->mutable_shares(i));
      if (!answered || !ready(plan->shares(i)))
        late += StrCat(late.empty() ? "" : ", ", "node ", plan->shares(i).node(),
                       answered ? "" : " (no answer yet; see its log)");
    }
    if (late.empty()) co_return absl::OkStatus();
    NoteWait(StrCat(what, ": ", late));
  }
}

}  // namespace varve::server
