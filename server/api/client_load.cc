#include "server/api/client_load.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/hash/hash.h"
#include "common/base/text.h"
#include "server/api/named_cells.h"

namespace varve::server {

void ClientLoad::Add(const Identity& identity, std::string_view client_id, Direction direction,
                     size_t bytes) {
  if (bytes == 0 || identity.method == LoginMethod::kInternal) return;
  const std::string_view user = identity.user;
  client_id =
      client_id.substr(0, identity.method == LoginMethod::kAnonymous ? kMaxClientIdBytes : 0);
  const uint64_t key = absl::HashOf(user, client_id) | 1;
  Bytes* counters = Find(key);
  if (counters == nullptr) counters = &Admit(key, user, client_id, bytes);
  counters->by_direction[static_cast<size_t>(direction)].fetch_add(bytes,
                                                                   std::memory_order_relaxed);
}

ClientLoad::Bytes* ClientLoad::Find(uint64_t key) {
  for (size_t place = 0; place < kMaxClients; ++place) {
    const uint64_t found = keys_[place].load(std::memory_order_acquire);
    if (found == key) return &bytes_[place];
    if (found == 0) break;
  }
  return nullptr;
}

ClientLoad::Bytes& ClientLoad::Admit(uint64_t key, std::string_view user,
                                     std::string_view client_id, size_t bytes) {
  std::atomic<uint64_t>& estimate = estimates_[(key >> 1) % kEstimates];
  const uint64_t recent = estimate.fetch_add(bytes, std::memory_order_relaxed) + bytes;
  if (recent < needed_.load(std::memory_order_relaxed)) return other_;

  const std::lock_guard lock(mutex_);
  if (Bytes* const admitted = Find(key)) return *admitted;
  Decay();
  size_t place = owners_.size();
  if (place < kMaxClients) {
    owners_.emplace_back();
  } else {
    place = Lightest();
    needed_ = std::max(2 * WeightOf(place), kLeastDisplacingBytes);
    if (estimate < needed_) return other_;
  }
  // The caller adds `bytes` to the counters, and so to the weight.
  const uint64_t earlier = std::max<uint64_t>(estimate.exchange(0), bytes) - bytes;
  owners_[place] = {ToValidUtf8(user, kMaxSeriesNameBytes), ToValidUtf8(client_id), earlier};
  for (std::atomic<uint64_t>& counter : bytes_[place].by_direction) counter = 0;
  keys_[place].store(key, std::memory_order_release);
  return bytes_[place];
}

uint64_t ClientLoad::WeightOf(size_t place) const {
  return owners_[place].weight + bytes_[place].total() - owners_[place].weighed;
}

size_t ClientLoad::Lightest() const {
  size_t lightest = 0;
  for (size_t place = 1; place < owners_.size(); ++place)
    if (WeightOf(place) < WeightOf(lightest)) lightest = place;
  return lightest;
}

// The bytes since the last decay keep their full weight, because their age is not known.
void ClientLoad::Decay() {
  const MonoTime now = clock_.Now();
  if (owners_.empty()) decayed_ = now;
  const Nanos halvings = std::min<Nanos>((now - decayed_) / kHalfLife, 63);
  if (halvings == 0) return;
  decayed_ = now;
  for (size_t place = 0; place < owners_.size(); ++place) {
    Owner& owner = owners_[place];
    const uint64_t total = bytes_[place].total();
    owner.weight = (owner.weight >> halvings) + total - std::exchange(owner.weighed, total);
  }
  for (std::atomic<uint64_t>& estimate : estimates_) estimate = estimate >> halvings;
  needed_ = 0;
}

std::vector<ClientLoad::Row> ClientLoad::Rows() {
  // Two names can become the same valid UTF-8, and a page must not have a series twice.
  std::map<std::pair<std::string, std::string>, std::array<uint64_t, 2>> sums;
  const auto add = [&sums](const std::string& user, const std::string& id, const Bytes& bytes) {
    std::array<uint64_t, 2>& sum = sums[{user, id}];
    for (size_t i = 0; i < sum.size(); ++i) sum[i] += bytes.by_direction[i];
  };
  {
    const std::lock_guard lock(mutex_);
    Decay();
    for (size_t place = 0; place < owners_.size(); ++place)
      add(owners_[place].user, owners_[place].client_id, bytes_[place]);
    if (owners_.size() == kMaxClients) add(kOtherSeries, "", other_);
  }
  std::vector<Row> rows;
  rows.reserve(sums.size());
  for (const auto& [client, sum] : sums)
    rows.push_back({client.first, client.second, sum[0], sum[1]});
  return rows;
}

}  // namespace varve::server
