#include "server/object_storage/archive/cold_probe.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "common/object_store/object_state.h"

namespace varve::server {
namespace {

constexpr int kProbesAtOnce = 8;
constexpr int kMostRefusedProbes = 8;
constexpr Nanos kProbeValidity = 3600 * kSecond;

}  // namespace

struct ColdProbe::Job {
  std::set<std::string> cold;
  Reply<std::set<std::string>> reply;
  std::deque<std::string> left = {};
  int in_flight = 0;
  int refused = 0;
  absl::Status failure = {};
};

void ColdProbe::Run(std::set<std::string> keys, Reply<std::set<std::string>> reply) {
  if (clock_ == nullptr || clock_->Now() >= forget_at_) readable_.clear();
  if (clock_ != nullptr && readable_.empty()) forget_at_ = clock_->Now() + kProbeValidity;
  std::erase_if(keys, [this](const std::string& key) { return readable_.contains(key); });
  const auto job = std::make_shared<Job>(Job{std::move(keys), std::move(reply)});
  job->left.assign(job->cold.begin(), job->cold.end());
  std::rotate(job->left.begin(), std::ranges::upper_bound(job->left, last_refused_),
              job->left.end());
  Advance(job);
}

void ColdProbe::Advance(const std::shared_ptr<Job>& job) {
  for (; !job->left.empty() && job->failure.ok() && job->refused < kMostRefusedProbes &&
         job->in_flight < kProbesAtOnce;
       job->left.pop_front()) {
    auto take = [this, job, key = job->left.front()](const absl::StatusOr<ObjectPart>& part) {
      --job->in_flight;
      if (part.ok()) {
        readable_.insert(job->cold.extract(key));
      } else if (BarsRestore(AboutObject(key, part.status()))) {
        ++job->refused;
        last_refused_ = key;
      } else {
        job->failure.Update(part.status());
      }
      Advance(job);
    };
    ++job->in_flight;
    store_.Get(job->left.front(), {0, 1}, home_, lifetime_.Guard(std::move(take)));
  }
  if (job->in_flight > 0) return;
  job->failure.ok() ? job->reply(std::move(job->cold)) : job->reply(job->failure);
}

}  // namespace varve::server
