#include "server/controller/formation.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "varve/state/v1/backup.pb.h"

namespace varve::server {
namespace {

constexpr int kMostRedirects = 3;
constexpr size_t kMostCallers = 16;
// How long a node waits for a call before it creates a cluster. Other seeds that are empty too are
// good evidence that there is none; a node without them has only the silence.
constexpr Nanos kCallerWait = 750 * kMillisecond;
constexpr Nanos kLoneCallerWait = 3 * kSecond;

std::string_view Trimmed(std::string_view text) {
  while (!text.empty() && text.front() == ' ') text.remove_prefix(1);
  while (!text.empty() && text.back() == ' ') text.remove_suffix(1);
  return text;
}

// A node that awaits a restore names its directory and says that it is not empty. A first seed of
// an earlier release then waits too, and does not found an empty cluster.
bool AwaitsRestore(const HelloReply& answer) {
  return !answer.directory_empty && !answer.directory.empty();
}

// What asking again cannot change.
bool IsFinal(const absl::Status& status) {
  switch (ReasonOf(status)) {
    case Reason::FOREIGN_DIRECTORY:
    case Reason::INVALID_REQUEST:
    case Reason::UNSUPPORTED_FEATURE:
      return true;
    default:
      return false;
  }
}

}  // namespace

absl::StatusOr<std::vector<SeedNode>> ParseSeeds(std::string_view text) {
  std::vector<SeedNode> out;
  std::set<NodeId> nodes;
  while (!Trimmed(text).empty()) {
    const size_t comma = std::min(text.find(','), text.size());
    const std::string_view item = Trimmed(text.substr(0, comma));
    text.remove_prefix(std::min(comma + 1, text.size()));
    const size_t at = item.find('@');
    uint32_t number = 0;
    const auto [end, error] =
        std::from_chars(item.data(), item.data() + std::min(at, item.size()), number);
    const bool numbered = at != std::string_view::npos && error == std::errc() &&
                          end == item.data() + at && number > 0;
    const std::string_view address = numbered ? item.substr(at + 1) : std::string_view();
    if (!numbered || address.rfind(':') == std::string_view::npos || address.front() == ':' ||
        address.back() == ':')
      return MakeError(Reason::INVALID_CONFIG, "\"", item,
                       "\" does not name a broker: write NODE@HOST:PORT, such as 1@db1:9641");
    if (!nodes.insert(NodeId(number)).second)
      return MakeError(Reason::INVALID_CONFIG, "node ", number, " is named twice");
    out.push_back({NodeId(number), std::string(address)});
  }
  return out;
}

void CheckSeeds(const std::vector<SeedNode>& seeds, NodeId self, ClusterId ours, PeerClient& client,
                Executor& home, Nanos timeout, absl::AnyInvocable<void(absl::Status)> done) {
  struct Asked {
    size_t missing = 0;
    bool ours = false;
    absl::Status foreign;
    absl::AnyInvocable<void(absl::Status)> done;
  };
  auto asked = std::make_shared<Asked>();
  asked->done = std::move(done);
  for (const SeedNode& seed : seeds) asked->missing += seed.node == self ? 0 : 1;
  if (asked->missing == 0) return home.Post([asked] { asked->done(absl::OkStatus()); });
  for (const SeedNode& seed : seeds) {
    if (seed.node == self) continue;
    client.Call(seed.address, HelloRequest{self, ours}, timeout,
                [asked, &home, ours, address = seed.address](absl::StatusOr<HelloReply> answer) {
                  home.Post([asked, ours, address, answer = std::move(answer)] {
                    if (answer.ok() && answer->cluster == ours) asked->ours = true;
                    if (answer.ok() && !answer->cluster.empty() && answer->cluster != ours)
                      asked->foreign = MakeError(Reason::FOREIGN_CLUSTER, address,
                                                 " belongs to cluster ", answer->cluster.ToString(),
                                                 ", and this data directory to ", ours.ToString());
                    if (--asked->missing == 0)
                      asked->done(asked->ours ? absl::OkStatus() : std::move(asked->foreign));
                  });
                });
  }
}

std::vector<BrokerInfo> BrokersOf(const std::vector<SeedNode>& seeds) {
  std::vector<BrokerInfo> out;
  out.reserve(seeds.size());
  for (const SeedNode& seed : seeds) out.push_back({seed.node, {}, "", seed.address});
  return out;
}

std::vector<BrokerInfo> MergedBrokers(std::vector<BrokerInfo> known,
                                      const std::vector<BrokerInfo>& newer) {
  for (const BrokerInfo& broker : newer) {
    const auto at = std::find_if(known.begin(), known.end(), [&](const BrokerInfo& other) {
      return other.node == broker.node;
    });
    if (at == known.end()) {
      known.push_back(broker);
    } else {
      *at = broker;
    }
  }
  return known;
}

Formation::Formation(FormationOptions options, PeerClient& client, Executor& home,
                     const Clock& clock)
    : options_(std::move(options)), client_(client), home_(home), clock_(clock) {}

void Formation::Run(Progress progress, Done done) {
  progress_ = std::move(progress);
  done_ = std::move(done);
  const Nanos wait = options_.seeds.size() > 1 ? kCallerWait : kLoneCallerWait;
  founds_from_ = clock_.Now() + (options_.awaits_callers ? wait : 0);
  Ask();
}

void Formation::Ask() {
  ++round_;
  answers_.clear();
  asked_.clear();
  for (const SeedNode& seed : options_.seeds)
    if (seed.node != options_.self.node && !callers_.contains(seed.node)) asked_.push_back(seed);
  for (const auto& [node, address] : callers_) asked_.push_back({node, address});
  missing_ = asked_.size();
  if (missing_ == 0) return Judge();
  for (const SeedNode& seed : asked_) {
    client_.Call(
        seed.address, HelloRequest{options_.self.node, options_.cluster}, options_.ask_timeout,
        lifetime_.GuardOn(home_, std::bind_front(&Formation::OnAnswer, this, round_, seed.node)));
  }
}

void Formation::OnAnswer(uint64_t round, NodeId node, absl::StatusOr<HelloReply> answer) {
  if (round != round_ || !done_) return;
  answers_.insert_or_assign(node, std::move(answer));
  if (--missing_ == 0) Judge();
}

// All other seeds have answered, or failed to.
void Formation::Judge() {
  if (AcceptShare()) return;
  std::string silent;
  for (const SeedNode& seed : asked_) {
    const auto at = answers_.find(seed.node);
    if (!at->second.ok()) {
      silent += StrCat(silent.empty() ? "" : ", ", seed.address, " (",
                       MessageOf(at->second.status()), ")");
      continue;
    }
    const HelloReply& known = *at->second;
    if (known.cluster.empty()) {
      // Another node at that address says nothing about this seed's directory.
      if (known.node != seed.node)
        silent += StrCat(silent.empty() ? "" : ", ", seed.address, " (it is node ", known.node,
                         ", not node ", seed.node, ")");
      else if (!known.directory_empty && !AwaitsRestore(known))
        silent += StrCat(silent.empty() ? "" : ", ", seed.address, " (its directory is not empty)");
      else
        callers_.erase(seed.node);  // It is looking for a cluster itself.
      continue;
    }
    // Before the join, which would take the place of that cluster's node of this number.
    if (RefuseIfForeign(known.cluster)) return;
    std::string address = seed.address;
    for (const BrokerInfo& broker : known.brokers)
      if (broker.node == known.controller) address = broker.peer_address;
    return JoinThrough(std::move(address), 0);
  }
  if (GiveUpIfRefused()) return;
  if (!silent.empty()) return Again(StrCat("no answer yet from ", silent));
  if (options_.seeds.empty() || options_.seeds.front().node == options_.self.node)
    return FoundUnlessCalled();
  Again(StrCat("node ", options_.seeds.front().node, " has not created the cluster yet"));
}

// A broker that has not answered may have the secret that this one offers.
bool Formation::GiveUpIfRefused() {
  absl::Status refusal;
  for (const auto& [node, answer] : answers_) {
    if (!answer.ok() && ReasonOf(answer.status()) != Reason::PEER_REFUSED) return false;
    refusal.Update(answer.status());
  }
  if (refusal.ok()) return false;
  std::exchange(done_, nullptr)(MakeErrorText(Reason::CONFIG_FILE_INVALID, MessageOf(refusal)));
  return true;
}

bool Formation::AcceptShare() {
  if (!options_.restores || options_.seeds.empty()) return false;
  const auto first = answers_.find(options_.seeds.front().node);
  ::varve::state::v1::RestorePlan plan;
  Formed formed;
  formed.known = BrokersOf(options_.seeds);
  formed.loads_share = true;
  if (first == answers_.end() || !first->second.ok() ||
      !plan.ParseFromString(first->second->restore) || !formed.cluster.Read(plan.cluster_id()) ||
      std::ranges::count(plan.shares(), options_.self.node.value(),
                         &::varve::state::v1::RestoreShare::node) == 0)
    return false;
  if (!RefuseIfForeign(formed.cluster)) std::exchange(done_, nullptr)(std::move(formed));
  return true;
}

void Formation::AnnounceRestore(std::string note) {
  home_.Post(lifetime_.Guard([this, note = std::move(note)] { restore_note_ = note; }));
}

void Formation::FoundUnlessCalled() {
  if (!callers_.empty() || clock_.Now() < founds_from_)
    return Again("a running cluster may still call this broker as one of its members");
  Formed formed;
  formed.founds = true;
  for (const auto& [node, answer] : answers_) {
    if (!AwaitsRestore(*answer)) continue;
    if (options_.restores) {
      formed.with_restore.push_back(node);
    } else {
      return std::exchange(done_, nullptr)(
          MakeError(Reason::CONFIG_FILE_INVALID, "node ", node,
                    " was started with --restore, but this broker, the first of bootstrap.nodes, "
                    "was not, and would create an empty cluster: give every broker the same "
                    "restore settings"));
    }
  }
  std::exchange(done_, nullptr)(std::move(formed));
}

void Formation::NoteCaller(const BrokerInfo& caller) {
  if (caller.node == options_.self.node || caller.peer_address.empty()) return;
  if (callers_.size() < kMostCallers || callers_.contains(caller.node))
    callers_[caller.node] = caller.peer_address;
}

bool Formation::RefuseIfForeign(const ClusterId& cluster) {
  if (options_.cluster.empty() || cluster == options_.cluster) return false;
  std::exchange(done_, nullptr)(
      MakeError(Reason::FOREIGN_DIRECTORY, "the brokers of bootstrap.nodes are cluster ",
                cluster.ToString(), ", and this one belongs to ", options_.cluster.ToString()));
  return true;
}

void Formation::JoinThrough(std::string address, int redirects) {
  client_.Call(address, JoinRequest{options_.self}, options_.join_timeout,
               lifetime_.GuardOn(home_, [this, redirects](absl::StatusOr<JoinReply> reply) {
                 OnJoined(std::move(reply), redirects);
               }));
}

void Formation::OnJoined(absl::StatusOr<JoinReply> reply, int redirects) {
  if (!done_) return;
  if (!reply.ok()) {
    // A process that was killed just now is believed to live for a moment.
    const bool foreign = ReasonOf(reply.status()) == Reason::FOREIGN_DIRECTORY;
    if (foreign && !foreign_since_) foreign_since_ = clock_.Now();
    const bool patient = foreign && clock_.Now() - *foreign_since_ < options_.foreign_patience;
    if (IsFinal(reply.status()) && !patient) return std::exchange(done_, nullptr)(reply.status());
    const std::string elsewhere = ErrorDetail("leader_address", reply.status());
    if (!elsewhere.empty() && redirects < kMostRedirects)
      return JoinThrough(elsewhere, redirects + 1);
    return Again(StrCat("joining failed: ", MessageOf(reply.status())));
  }
  if (RefuseIfForeign(reply->cluster)) return;
  // The seeds too: by the time that this broker is heard, others may lead than were in the cluster.
  Formed formed{false, reply->cluster, reply->metadata_epoch,
                MergedBrokers(BrokersOf(options_.seeds), reply->brokers), reply->recovery_number};
  std::exchange(done_, nullptr)(std::move(formed));
}

void Formation::Again(std::string waiting_for) {
  if (waiting_for != waiting_for_ && progress_) progress_(waiting_for);
  waiting_for_ = std::move(waiting_for);
  home_.RunAt(clock_.Now() + options_.retry, lifetime_.Guard([this] { Ask(); }));
}

void Formation::Hello(HelloRequest /*request*/, Reply<HelloReply> reply) {
  HelloReply out;
  out.node = options_.self.node;
  out.directory_empty = options_.directory_empty && !options_.restores;
  if (options_.directory_empty && options_.restores) out.directory = options_.self.directory;
  home_.Post(
      [this, alive = lifetime_.token(), reply = std::move(reply), out = std::move(out)]() mutable {
        if (!alive.expired()) out.restore = restore_note_;
        reply(std::move(out));
      });
}

void Formation::Join(JoinRequest request, Reply<JoinReply> reply) {
  home_.Post(lifetime_.Guard([this, caller = std::move(request.broker)] { NoteCaller(caller); }));
  Refuse(std::move(reply));
}

}  // namespace varve::server
