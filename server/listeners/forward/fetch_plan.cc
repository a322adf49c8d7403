// The plan of Fetch.
#include <algorithm>
#include <optional>

#include "common/base/limits.h"
#include "server/api/fetch_order.h"
#include "server/api/request_scope.h"
#include "server/listeners/forward/split_plan.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

// A fetch from several leaders first asks them all without waiting. If that brings too little, a
// second round waits at all of them, and the first with news ends it.
class FetchPlan final : public PartitionsPlan<varve::v1::FetchRequest, varve::v1::FetchReply,
                                              CallPlan::Repeat::kReadOnly> {
 public:
  FetchPlan(varve::v1::FetchRequest& request, const ForwardingCluster& cluster, MonoTime now)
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
    if (undivided_) return PartitionsPlan::Reply();
    FetchOrder order;
    for (size_t i = 0; i < size(); ++i) order.AddOffset(item(i).offset());
    size_t total = 0;
    for (const size_t i : order.Items(size())) {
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

std::unique_ptr<CallPlan> PlanFetch(google::protobuf::Message& request,
                                    const ForwardingCluster& cluster, MonoTime now) {
  auto& fetch = static_cast<varve::v1::FetchRequest&>(request);
  if (fetch.partitions().empty()) return nullptr;
  return std::make_unique<FetchPlan>(fetch, cluster, now);
}

}  // namespace varve::server
