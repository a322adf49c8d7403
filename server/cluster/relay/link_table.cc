#include "server/cluster/relay/link_table.h"

#include <algorithm>
#include <utility>

#include "raft/heartbeat_pace.h"

namespace varve::server {

void LinkTable::Add(NodeId node) {
  if (const auto [at, added] = links_.try_emplace(node); added) at->second.hop = node;
}

void LinkTable::Remove(NodeId node) {
  links_.erase(node);
  std::erase(working_, node);
  for (auto& [other, link] : links_)
    if (link.hop == node) link.hop = other;
}

void LinkTable::NoteConnection(NodeId node, raft::Lane lane, bool up) {
  Link& link = links_.at(node);
  link.up[static_cast<size_t>(lane)] = up;
  if (!up) link.report = {};
}

void LinkTable::NoteHeard(NodeId node, MonoTime now) {
  Link& link = links_.at(node);
  if (!Hears(node, now)) link.heard_since = now;
  link.heard = now;
}

void LinkTable::NoteReport(NodeId node, LinkReport report) {
  links_.at(node).report = std::move(report);
}

void LinkTable::NoteRefused(NodeId node, MonoTime now) {
  Link& link = links_.at(node);
  if (!CanRelay(link.hop, node, now)) link.hop = node;
}

bool LinkTable::IsConnected(NodeId node, raft::Lane lane) const {
  return links_.at(node).up[static_cast<size_t>(lane)];
}

bool LinkTable::Hears(NodeId node, MonoTime now) const {
  const std::optional<MonoTime>& heard = links_.at(node).heard;
  return heard && now - *heard <= kSilence * raft::HeartbeatStretch(links_.size());
}

bool LinkTable::Sees(NodeId node, MonoTime now) const {
  return links_.at(node).up[0] && links_.at(node).up[1] && Hears(node, now);
}

bool LinkTable::ShowsLife(NodeId node, MonoTime now) const {
  return Hears(node, now) || std::ranges::any_of(links_, [node](const auto& other) {
           return std::ranges::count(other.second.report.links, node) > 0;
         });
}

bool LinkTable::HasWitnesses(NodeId silent, MonoTime since, MonoTime now) const {
  const auto heard = std::ranges::count_if(links_, [&](const auto& one) {
    return Hears(one.first, now) && one.second.heard_since <= since &&
           !Hears(silent, *one.second.heard);
  });
  return 2 * (heard + 1) > std::ssize(links_) + 1;
}

bool LinkTable::Works(NodeId node, MonoTime now) const {
  return Sees(node, now) && links_.at(node).report.sees_receiver;
}

bool LinkTable::CanRelay(NodeId relay, NodeId to, MonoTime now) const {
  const std::vector<NodeId>& theirs = links_.at(relay).report.links;
  return Works(relay, now) && std::find(theirs.begin(), theirs.end(), to) != theirs.end();
}

NodeId LinkTable::BestHop(NodeId to, MonoTime now) const {
  if (Works(to, now)) return to;
  if (CanRelay(NextHop(to), to, now)) return NextHop(to);
  for (const NodeId relay : working_)
    if (CanRelay(relay, to, now)) return relay;
  return to;
}

void LinkTable::Review(MonoTime now) {
  working_.clear();
  for (const auto& [node, link] : links_)
    if (Works(node, now) && working_.size() < kMaxReportedLinks) working_.push_back(node);
  for (auto& [node, link] : links_) {
    const NodeId best = BestHop(node, now);
    const bool is_new = std::exchange(link.best_hop, best) != best;
    link.best_for = is_new || best == link.hop ? 0 : link.best_for + kReviewInterval;
    if (best == link.hop) continue;
    // Reports travel with heartbeats, so they take longer in a large cluster.
    Nanos wait = kRerouteAfter + kSilence * (raft::HeartbeatStretch(links_.size()) - 1);
    if (Works(node, now)) wait = CanRelay(link.hop, node, now) ? kReturnAfter : 0;
    if (link.best_for >= wait) link.hop = best;
  }
}

LinkReport LinkTable::ReportFor(NodeId node, MonoTime now) const {
  return {Sees(node, now), working_};
}

}  // namespace varve::server
