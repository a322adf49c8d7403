#include "server/cluster/peer_address_book.h"

#include <algorithm>
#include <utility>

namespace varve::server {

std::vector<std::string> PeerAddressBook::Peer::Candidates() const {
  std::vector<std::string> out;
  for (const std::string* address : {&announced, &metadata, &introduced, &seed})
    if (!address->empty() && std::find(out.begin(), out.end(), *address) == out.end())
      out.push_back(*address);
  return out;
}

std::string PeerAddressBook::Peer::Current() const {
  if (!chosen.empty()) return chosen;
  const std::vector<std::string> candidates = Candidates();
  return candidates.empty() ? std::string() : candidates.front();
}

void PeerAddressBook::Replace(std::string Peer::*source, const std::vector<BrokerInfo>& brokers) {
  std::map<NodeId, std::string> named;
  for (const BrokerInfo& broker : brokers) {
    named[broker.node] = broker.peer_address;
    peers_.try_emplace(broker.node);
  }
  for (auto& [node, peer] : peers_) {
    if (peer.*source == named[node]) continue;
    peer.*source = named[node];
    if (source != &Peer::metadata || !peer.announced.empty()) continue;
    peer.chosen.clear();
    peer.fresh = true;
  }
}

void PeerAddressBook::SetSeeds(const std::vector<BrokerInfo>& seeds) {
  Replace(&Peer::seed, seeds);
}

void PeerAddressBook::SetIntroduced(const std::vector<BrokerInfo>& brokers) {
  Replace(&Peer::introduced, brokers);
}

void PeerAddressBook::SetMetadata(const std::vector<BrokerInfo>& brokers) {
  Replace(&Peer::metadata, brokers);
}

void PeerAddressBook::NoteAnnounced(NodeId node, const std::string& address) {
  Peer& peer = peers_[node];
  peer.announced = address;
  peer.chosen.clear();
  peer.fresh = true;
}

void PeerAddressBook::RetryUnreachable(const std::vector<NodeId>& nodes) {
  for (auto& [node, peer] : peers_) {
    const bool fresh = std::exchange(peer.fresh, false);
    const std::vector<std::string> candidates = peer.Candidates();
    if (fresh || candidates.empty() || std::find(nodes.begin(), nodes.end(), node) == nodes.end())
      continue;
    auto next = std::find(candidates.begin(), candidates.end(), peer.Current());
    if (next != candidates.end()) ++next;
    peer.chosen = next == candidates.end() ? candidates.front() : *next;
  }
}

std::map<NodeId, std::string> PeerAddressBook::Addresses() const {
  std::map<NodeId, std::string> out;
  for (const auto& [node, peer] : peers_)
    if (!peer.metadata.empty() || !peer.introduced.empty()) out[node] = peer.Current();
  return out;
}

}  // namespace varve::server
