// The plans of Produce and Fetch.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/base/limits.h"
#include "common/base/murmur2.h"
#include "common/record/record_batch.h"
#include "server/listeners/forward/split_plan.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

class ProducePlan final : public SplitPlan<varve::v1::ProduceRequest, varve::v1::ProduceReply> {
 public:
  ProducePlan(varve::v1::ProduceRequest& request, const ClusterAccess& cluster, MonoTime now)
      : SplitPlan(request, cluster), sticky_(static_cast<uint64_t>(now.value()) / kMillisecond) {}

  [[nodiscard]] RequestScope Scope() const override {
    RequestScope scope{.bytes = request_bytes()};
    scope.AddItems(common().topic(), size()).AddTransactionalId(common().transactional_id());
    return scope;
  }
  [[nodiscard]] Repeat RepeatOf(size_t index) const override {
    return HasProducer(item(index)) ? Repeat::kIdempotent : Repeat::kNever;
  }
  // The items of one partition must travel together, also if its leader changes meanwhile.
  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    const uint32_t count = cluster().PartitionCount(common().topic());
    if (count == 0) return std::vector<absl::StatusOr<NodeId>>(items.size(), cluster().Self());
    std::map<uint32_t, absl::StatusOr<NodeId>> leaders;
    std::vector<absl::StatusOr<NodeId>> nodes;
    nodes.reserve(items.size());
    for (const size_t index : items) {
      ChooseMissingPartition(item(index), count);
      const uint32_t partition = item(index).partition();
      const auto [leader, fresh] = leaders.try_emplace(partition);
      if (fresh) leader->second = cluster().LeaderOf(common().topic(), partition);
      nodes.push_back(leader->second);
    }
    return nodes;
  }
  void KeepOrder(const Items& items, const Statuses& statuses,
                 std::vector<bool>* again) const override;

 private:
  static bool HasProducer(const Item& one) {
    if (!one.has_batch())
      return one.records().has_producer_id() && one.records().producer_id() >= 0;
    const auto batch = RecordBatchView::Parse(one.batch());
    return batch.ok() && batch->producer_id() >= 0;
  }
  // The service refuses the other items that lack a partition.
  void ChooseMissingPartition(Item& one, uint32_t count) const {
    if (one.has_partition() || !one.has_records() || HasProducer(one)) return;
    const auto& records = one.records().records();
    one.set_partition(!records.empty() && records[0].has_key()
                          ? PartitionForKey(records[0].key(), count)
                          : static_cast<uint32_t>(sticky_ % count));
  }

  const uint64_t sticky_;
};

void ProducePlan::KeepOrder(const Items& items, const Statuses& statuses,
                            std::vector<bool>* again) const {
  // Without sequence numbers, an item must not be appended behind a later one.
  std::set<uint32_t> overtaken;
  for (size_t i = items.size(); i-- > 0;) {
    const Item& one = item(items[i]);
    if ((*again)[i] && !HasProducer(one) && overtaken.contains(one.partition()))
      (*again)[i] = false;
    if (statuses[i].ok() || InfoOf(ReasonOf(statuses[i])).outcome != Outcome::NOT_APPLIED)
      overtaken.insert(one.partition());
  }
  // With them, the gap that an item leaves closes when it is sent again.
  std::set<uint32_t> with_gap;
  for (size_t i = 0; i < items.size(); ++i) {
    const uint32_t partition = item(items[i]).partition();
    const Reason reason = ReasonOf(statuses[i]);
    if ((*again)[i]) with_gap.insert(partition);
    if ((reason == Reason::OUT_OF_ORDER_SEQUENCE || reason == Reason::PRODUCER_STATE_LOST) &&
        with_gap.contains(partition))
      (*again)[i] = true;
  }
}

// A fetch from several leaders first asks them all without waiting. If that brings too little, a
// second round waits at all of them, and the first with news ends it.
class FetchPlan final : public PartitionsPlan<varve::v1::FetchRequest, varve::v1::FetchReply,
                                              CallPlan::Repeat::kReadOnly> {
 public:
  FetchPlan(varve::v1::FetchRequest& request, const ClusterAccess& cluster, MonoTime now)
      : PartitionsPlan(request, cluster),
        max_bytes_(std::min<size_t>(common().max_bytes() == 0 ? limits::kMiB : common().max_bytes(),
                                    limits::kMaxFetchBytes)),
        wait_until_(now + static_cast<Nanos>(common().max_wait_ms()) * kMillisecond) {}

  [[nodiscard]] RequestScope Scope() const override {
    RequestScope scope = PartitionsPlan::Scope();
    scope.use = MemoryUse::kStreams;
    return scope;
  }
  std::string Request(const Items& items, MonoTime now) override {
    undivided_ = items.size() == size();
    const bool waits = (undivided_ || second_round_) && now < wait_until_;
    const Nanos wait = waits ? wait_until_ - now + kMillisecond - 1 : 0;
    common().set_max_wait_ms(static_cast<uint32_t>(wait / kMillisecond));
    common().set_max_bytes(
        static_cast<uint32_t>(std::max<size_t>(max_bytes_ * items.size() / size(), 1)));
    return PartitionsPlan::Request(items, now);
  }
  bool Fail(size_t index, const absl::Status& why) override {
    failed_ = true;
    if (result(index).topic().empty()) Rewind(index);  // No broker has answered for it.
    return PartitionsPlan::Fail(index, why);
  }
  [[nodiscard]] std::optional<Nanos> Patience() const override { return kElectionTime; }
  bool BeginNextRound(MonoTime now) override {
    size_t bytes = 0;
    for (size_t i = 0; i < size(); ++i) bytes += DataBytes(result(i));
    if (second_round_ || undivided_ || failed_ || now >= wait_until_ ||
        bytes >= std::min<size_t>(common().min_bytes(), max_bytes_))
      return false;
    second_round_ = true;
    advanced_ = false;
    return true;
  }
  [[nodiscard]] bool Satisfied() const override { return second_round_ && (advanced_ || failed_); }
  // Each leader may exceed its share with its first batch, but the reply may do so only once.
  google::protobuf::Message& Reply() override {
    size_t total = 0;
    for (size_t i = 0; i < size() && !undivided_; ++i) {
      const size_t bytes = DataBytes(result(i));
      if (bytes > 0 && total > 0 && total + bytes > max_bytes_) {
        Rewind(i);
        result(i).clear_error();  // It concerns a record behind those that are left out.
      } else {
        total += bytes;
      }
    }
    return PartitionsPlan::Reply();
  }

 private:
  // Partitions that can be read wait so long for one that has no leader.
  static constexpr Nanos kElectionTime = 5 * kSecond;

  static size_t DataBytes(const Result& one) {
    size_t bytes = one.batches().size();
    for (const varve::v1::PlainRecord& record : one.records()) bytes += record.ByteSizeLong();
    return bytes;
  }
  void Keep(size_t index, Result& got, const absl::Status& status) override {
    if (!status.ok() && InfoOf(ReasonOf(status)).retryable) return;
    advanced_ = advanced_ || got.next_offset() != item(index).offset();
    result(index).Swap(&got);
  }
  void Rewind(size_t index) {
    Result& one = result(index);
    one.clear_batches();
    one.clear_records();
    one.set_next_offset(item(index).offset());
    one.set_leader_epoch(item(index).leader_epoch());
  }

  const size_t max_bytes_;
  const MonoTime wait_until_;
  bool undivided_ = false;  // One leader has got the whole request, and has kept its limits.
  bool second_round_ = false;
  bool advanced_ = false;
  bool failed_ = false;
};

}  // namespace

std::unique_ptr<CallPlan> PlanProduce(google::protobuf::Message& request,
                                      const ClusterAccess& cluster, MonoTime now) {
  auto& produce = static_cast<varve::v1::ProduceRequest&>(request);
  if (produce.items().empty()) return nullptr;
  return std::make_unique<ProducePlan>(produce, cluster, now);
}

std::unique_ptr<CallPlan> PlanFetch(google::protobuf::Message& request,
                                    const ClusterAccess& cluster, MonoTime now) {
  auto& fetch = static_cast<varve::v1::FetchRequest&>(request);
  if (fetch.partitions().empty()) return nullptr;
  return std::make_unique<FetchPlan>(fetch, cluster, now);
}

}  // namespace varve::server
