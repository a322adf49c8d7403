#include "server/mirror/copier.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/cluster/catalogue.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kRouteInterval = 50 * kMillisecond;
constexpr Nanos kFetchWait = 250 * kMillisecond;
// While a partition waits for its appends, a fetch for the others must not keep it waiting.
constexpr Nanos kShortFetchWait = 5 * kMillisecond;
// After a response below this size the fetcher pauses, so that the next one carries more.
constexpr size_t kSmallResponseBytes = 256 * limits::kKiB;
constexpr Nanos kLinger = 10 * kMillisecond;
constexpr Nanos kLingerPerPartition = 20 * kMicrosecond;
constexpr size_t kLeastFetchBytes = 64 * limits::kKiB;
constexpr size_t kMostFetchBytes = 8 * limits::kMiB;

}  // namespace

std::optional<Problem> CheckSameCluster(const std::string& cluster_id,
                                        const SourceMetadata& metadata) {
  if (metadata.cluster_id == cluster_id) return std::nullopt;
  return Problem{kSourceRecreated,
                 StrCat("the source is now cluster ", metadata.cluster_id, ", not ", cluster_id)};
}

Copier::Copier(LocalCluster& local, const SourceParts& source, const stored::MirrorValue& mirror)
    : local_(local),
      spec_(SpecOf(mirror)),
      cluster_id_(mirror.source_cluster_id()),
      source_(source, {spec_.servers().begin(), spec_.servers().end()}, spec_.credentials()) {}

void Copier::Reconcile(const stored::MirrorValue& mirror, const std::vector<TopicRef>& topics) {
  auto former = std::exchange(copies_, {});
  for (const TopicRef& topic : topics) {
    for (uint32_t i = 0; topic->mirrored && i < topic->partitions.size(); ++i) {
      const GroupId group = topic->partitions[i].group;
      const std::optional<Term> term = local_.LedTerm(group);
      if (!term) continue;
      std::shared_ptr<PartitionCopy>& copy = copies_[group] = std::move(former[group]);
      if (copy == nullptr || copy->term() != *term)
        copy = std::make_shared<PartitionCopy>(local_, topic, PartitionId(i), *term, copied_bytes_);
      copy->SetTopic(topic);
    }
  }
  // A fetch in flight still holds these, and must not append or trim for them.
  for (const auto& [group, copy] : former)
    if (copy != nullptr) copy->Interrupt(std::nullopt);
  if (!confirming_.running()) confirming_ = ConfirmCopies();
  const bool active = !mirror.paused() && !copies_.empty();
  if (active == routing_.running()) return;
  routing_ = active ? RouteCopies() : Job();
  if (active) return;
  fetchers_.clear();
  source_.CloseIdleConnections();
  for (const auto& [group, copy] : copies_) copy->Interrupt(std::nullopt);
}

// A failure is repeated at the next Reconcile.
Job Copier::ConfirmCopies() {
  std::map<GroupId, Term> waiting;
  for (const auto& [group, copy] : copies_)
    if (!copy->confirmed()) waiting[group] = copy->term();
  if (waiting.empty()) co_return;
  const stored::MirrorCall barrier = CallOf(stored::MirrorCall::KIND_BARRIER);
  const absl::Status status = co_await local_.CallAndCatchUp(barrier);
  for (const auto& [group, copy] : copies_) {
    if (!waiting.contains(group) || waiting[group] != copy->term()) continue;
    const auto placed = local_.catalogue().FindPlacement(group);
    if (!status.ok()) {
      copy->Interrupt(
          Problem{kCopyFailed, StrCat("the controller does not answer: ", MessageOf(status))});
    } else if (placed && placed->topic->mirrored) {
      copy->Confirm();
    }
  }
}

Job Copier::RouteCopies() {
  for (;;) {
    co_await Sleep(local_.runtime(), kRouteInterval);
    Copies unrouted;
    for (const auto& [group, copy] : copies_)
      if (copy->WantsRoute()) unrouted.push_back(copy);
    if (!unrouted.empty()) co_await Route(unrouted);
    std::erase_if(fetchers_, [](const auto& fetcher) { return !fetcher.second.running(); });
    for (const auto& [group, copy] : copies_) {
      const SourceRoute* route = copy->route();
      if (route == nullptr) continue;
      const std::pair key(route->address, copy->starved());
      if (!fetchers_.contains(key)) fetchers_.emplace(key, FetchLoop(key.first, key.second));
    }
  }
}

Job Copier::Route(Copies copies) {
  std::set<std::string> names;
  for (const auto& copy : copies) names.insert(copy->name().first);
  const std::optional<std::vector<std::string>> topics(std::in_place, names.begin(), names.end());
  const absl::StatusOr<SourceMetadata> metadata = co_await source_.Metadata(topics);
  const std::optional<Problem> problem =
      metadata.ok() ? CheckSameCluster(cluster_id_, *metadata)
                    : Problem{kSourceUnavailable, std::string(MessageOf(metadata.status()))};
  for (const auto& copy : copies) problem ? copy->Interrupt(problem) : copy->Route(*metadata);
  source_.DistrustMetadata();
}

size_t Copier::FetchBytes() const {
  size_t bytes = local_.services().gate.memory_limit() / 8;
  if (spec_.max_bytes_per_second() > 0)
    bytes = std::min<size_t>(bytes, spec_.max_bytes_per_second() / 4);
  return std::clamp(bytes, kLeastFetchBytes, kMostFetchBytes);
}

// Ends when the broker leads none of the partitions any more.
Job Copier::FetchLoop(std::string address, bool starved) {
  for (size_t turn = 0;; ++turn) {
    while (local_.Now() < next_fetch_) co_await Sleep(local_.runtime(), next_fetch_ - local_.Now());
    Copies copies;
    for (const auto& [group, copy] : copies_)
      if (const SourceRoute* route = copy->route();
          route != nullptr && route->address == address && copy->starved() == starved)
        copies.push_back(copy);
    if (copies.empty()) co_return;
    // The source fills its response in order, so the partitions take turns at the front.
    constexpr size_t kStride = 1'000'003;
    std::rotate(copies.begin(),
                copies.begin() + static_cast<ptrdiff_t>(turn * kStride % copies.size()),
                copies.end());
    std::vector<FetchFrom> asked;
    Copies ready;
    for (const auto& copy : copies) {
      std::optional<FetchFrom> next = copy->NextFetch();
      if (!next || asked.size() == limits::kMaxRequestItems) continue;
      asked.push_back(*std::move(next));
      ready.push_back(copy);
    }
    const Nanos max_wait = ready.size() == copies.size() ? kFetchWait : kShortFetchWait;
    size_t bytes = 0;
    if (!ready.empty()) bytes = co_await FetchOnce(ready, asked, max_wait);
    if (const uint64_t rate = spec_.max_bytes_per_second(); rate > 0)
      next_fetch_ = std::max(next_fetch_, local_.Now() - kFetchWait) +
                    static_cast<Nanos>(bytes * kSecond / rate);
    if (bytes < kSmallResponseBytes)
      co_await Sleep(local_.runtime(),
                     kLinger + kLingerPerPartition * static_cast<Nanos>(ready.size()));
  }
}

Async<size_t> Copier::FetchOnce(Copies copies, std::vector<FetchFrom> asked, Nanos max_wait) {
  absl::StatusOr<FetchedPartitions> fetched = co_await source_.Fetch(asked, FetchBytes(), max_wait);
  if (!fetched.ok()) {
    for (const auto& [group, copy] : copies_)
      if (const SourceRoute* route = copy->route();
          route != nullptr && route->address == asked.front().route.address)
        copy->Interrupt(Problem{kSourceUnavailable, std::string(MessageOf(fetched.status()))});
    co_return 0;
  }
  size_t bytes = 0;
  for (const auto& [name, partition] : *fetched) bytes += partition.records.bytes.size();
  std::vector<Job> jobs;
  Copies out_of_range;
  std::vector<FetchFrom> out_of_range_asked;
  for (size_t i = 0; i < copies.size(); ++i) {
    const auto at = fetched->find(copies[i]->name());
    if (at == fetched->end()) continue;  // A throttled response has no partitions.
    const kafka::ErrorCode error = at->second.error;
    if (error == kafka::ErrorCode::NONE) {
      const bool alone = at->second.records.bytes.size() == bytes;
      jobs.push_back(copies[i]->Take(asked[i], std::move(at->second), alone));
    } else if (error == kafka::ErrorCode::OFFSET_OUT_OF_RANGE) {
      out_of_range.push_back(copies[i]);
      out_of_range_asked.push_back(asked[i]);
    } else {
      copies[i]->Interrupt(
          Problem{error == kafka::ErrorCode::CORRUPT_MESSAGE ? kSourceInvalid : kSourceUnavailable,
                  StrCat("the source refuses a fetch at offset ", asked[i].offset, " with ",
                         DescribeSourceError(error))});
    }
  }
  fetched->clear();
  for (const Job& job : jobs) co_await job;
  jobs.clear();  // They hold the response's memory, which the next call may need.
  if (!out_of_range.empty()) co_await ResolveOutOfRange(out_of_range, out_of_range_asked);
  co_return bytes;
}

// The error does not say on which side of the log the offset lies.
Job Copier::ResolveOutOfRange(Copies copies, std::vector<FetchFrom> asked) {
  std::vector<SourceRoute> routes;
  routes.reserve(asked.size());
  for (const FetchFrom& one : asked) routes.push_back(one.route);
  const SourceOffsets starts = co_await source_.ListOffsets(routes, SourceClient::Bound::kStart);
  for (size_t i = 0; i < copies.size(); ++i) {
    const auto start = starts.offsets.find(copies[i]->name());
    if (start != starts.offsets.end()) {
      copies[i]->TakeOutOfRange(asked[i], start->second);
    } else {
      copies[i]->Interrupt(Problem{kSourceUnavailable, std::string(MessageOf(starts.status))});
    }
  }
}

void Copier::Describe(pb::Mirror* out) const {
  for (const auto& [group, copy] : copies_) copy->Describe(out);
}

}  // namespace varve::server::mirror
