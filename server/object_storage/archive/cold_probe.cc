#include "server/object_storage/archive/cold_probe.h"

#include <algorithm>
#include <vector>

#include "common/object_store/object_state.h"

namespace varve::server {
namespace {

constexpr size_t kProbesAtOnce = 8;
constexpr int kMostRefusedProbes = 8;
constexpr Nanos kProbeValidity = 3600 * kSecond;

}  // namespace

AsyncOr<std::set<std::string>> ColdProbe::Run(std::set<std::string> keys) {
  if (clock_ == nullptr || clock_->Now() >= forget_at_) readable_.clear();
  if (clock_ != nullptr && readable_.empty()) forget_at_ = clock_->Now() + kProbeValidity;
  std::erase_if(keys, [this](const std::string& key) { return readable_.contains(key); });
  std::vector<std::string> order(keys.begin(), keys.end());
  std::rotate(order.begin(), std::ranges::upper_bound(order, last_refused_), order.end());
  int refused = 0;
  const auto probe = [&](size_t i) { return Probe(order[i], &keys, &refused); };
  VARVE_CO_RETURN_IF_ERROR(co_await ForEachIndex(order.size(), kProbesAtOnce, probe));
  co_return keys;
}

AsyncStatus ColdProbe::Probe(std::string key, std::set<std::string>* cold, int* refused) {
  if (*refused >= kMostRefusedProbes) co_return absl::OkStatus();
  const absl::StatusOr<ObjectPart> part = co_await store_.Get(key, 0, 1);
  if (part.ok()) {
    readable_.insert(cold->extract(key));
  } else if (BarsRestore(AboutObject(key, part.status()))) {
    ++*refused;
    last_refused_ = key;
  } else {
    co_return part.status();
  }
  co_return absl::OkStatus();
}

}  // namespace varve::server
