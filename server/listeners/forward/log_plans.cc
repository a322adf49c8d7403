// The plans of Produce and Fetch.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "common/record/record_batch.h"
#include "server/api/sequence_gap.h"
#include "server/cluster/catalogue.h"
#include "server/listeners/forward/split_plan.h"
#include "server/listeners/grpc/convert/produce_options.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

class ProducePlan : public SplitPlan<varve::v1::ProduceRequest, varve::v1::ProduceReply> {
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
      // The service refuses the other items that lack a partition.
      if (item(index).has_records() && !HasProducer(item(index)))
        ChooseMissingPartition(item(index), count, sticky_);
      const uint32_t partition = item(index).partition();
      const auto [leader, fresh] = leaders.try_emplace(partition);
      if (fresh) leader->second = cluster().LeaderOf(common().topic(), partition);
      nodes.push_back(leader->second);
    }
    return nodes;
  }
  void KeepOrder(const Items& items, const Statuses& statuses,
                 std::vector<bool>* again) const override;

 protected:
  // Chooses by the item's first key, or else by `keyless`.
  static void ChooseMissingPartition(Item& one, uint32_t count, uint64_t keyless) {
    if (one.has_partition()) return;
    const auto& records = one.records().records();
    one.set_partition(!records.empty() && records[0].has_key()
                          ? PartitionForKey(records[0].key(), count)
                          : static_cast<uint32_t>(keyless % count));
  }
  [[nodiscard]] uint64_t sticky() const { return sticky_; }

 private:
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
    if ((*again)[i]) with_gap.insert(partition);
    if (IsSequenceGap(statuses[i]) && with_gap.contains(partition)) (*again)[i] = true;
  }
}

// A leader names a bad record by its index in the batch, which the caller has never seen.
void NameRecordOfRequest(const CallPlan::Items& items, const CallPlan::Items& batch,
                         varve::v1::Status* error) {
  absl::Status status = DecodeStatus(*error);
  size_t in_batch = 0;
  if (!absl::SimpleAtoi(ErrorDetail("record", status), &in_batch) || in_batch >= batch.size())
    return;
  const size_t index = items[batch[in_batch]];
  status = MakeError(ReasonOf(status), "record ", index, " of the request is refused, and with it ",
                     "the batch for its partition: ", MessageOf(status));
  SetErrorDetail("record", StrCat(index), &status);
  error->Clear();
  EncodeStatus(status, error);
}

// Thousands of copies of an error would exceed the 4 MiB that a stock client accepts.
void ShortenRepeatedErrors(varve::v1::ProduceReply& reply) {
  std::map<std::string, int> first_with;
  for (int i = 0; i < reply.results_size(); ++i) {
    if (reply.results(i).error().details().empty()) continue;
    varve::v1::Status& error = *reply.mutable_results(i)->mutable_error();
    const auto [first, is_new] = first_with.try_emplace(error.SerializeAsString(), i);
    if (is_new) continue;
    error.set_message(StrCat("as record ", first->second));
    error.clear_details();
  }
}

// The plan of a request with partition_by_key. Each record is an item of the plan, so that it gets
// a result of its own. The records that share a partition and an item of the request are one batch,
// which a leader gets as an ordinary item.
class KeyedProducePlan final : public ProducePlan {
 public:
  // Gives each record an item of its own, and returns the index of the item that it was in.
  static std::vector<int> SeparateRecords(varve::v1::ProduceRequest& request);

  KeyedProducePlan(varve::v1::ProduceRequest& separated, std::vector<int> origins,
                   const ClusterAccess& cluster, MonoTime now)
      : ProducePlan(separated, cluster, now),
        origins_(std::move(origins)),
        asked_count_(common().partition_count()) {
    common().clear_partition_by_key();
    common().clear_partition_count();
    // An older leader can append the batches, unless it would have to accept skipped sequences.
    auto& features = *common().mutable_required_features();
    features.erase(std::remove(features.begin(), features.end(), kFeature), features.end());
    if (HasProducer(item(0))) common().add_required_features(kFeature);
  }

  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    const absl::Status chosen = ChoosePartitions();
    return chosen.ok() ? ProducePlan::Locate(items)
                       : std::vector<absl::StatusOr<NodeId>>(items.size(), chosen);
  }
  std::string Request(const Items& items, MonoTime now) override;
  absl::StatusOr<Statuses> Take(const Items& items, NodeId node, const std::string& reply) override;
  // A batch is sent again as a whole or not at all.
  void KeepOrder(const Items& items, const Statuses& statuses,
                 std::vector<bool>* again) const override {
    ProducePlan::KeepOrder(items, statuses, again);
    for (const auto& [id, batch] : BatchesOf(items)) {
      const bool all = std::ranges::all_of(batch, [&](size_t at) -> bool { return (*again)[at]; });
      for (const size_t at : batch) (*again)[at] = all;
    }
  }
  google::protobuf::Message& Reply() override {
    auto& reply = static_cast<varve::v1::ProduceReply&>(ProducePlan::Reply());
    ShortenRepeatedErrors(reply);
    reply.set_partition_count(std::max(asked_count_, cluster().PartitionCount(common().topic())));
    return reply;
  }

 private:
  static constexpr const char* kFeature = "partition_by_key";

  absl::Status ChoosePartitions();
  // The positions in `items` of each batch's records. A partition's batches keep their order.
  [[nodiscard]] std::map<std::pair<int, uint32_t>, Items> BatchesOf(const Items& items) const {
    std::map<std::pair<int, uint32_t>, Items> batches;
    for (size_t at = 0; at < items.size(); ++at)
      batches[{origins_[items[at]], item(items[at]).partition()}].push_back(at);
    return batches;
  }

  const std::vector<int> origins_;
  const uint32_t asked_count_;
};

std::vector<int> KeyedProducePlan::SeparateRecords(varve::v1::ProduceRequest& request) {
  ItemList originals;
  originals.Swap(request.mutable_items());
  std::vector<int> origins;
  for (int origin = 0; origin < originals.size(); ++origin) {
    Item& header = originals[origin];
    header.DiscardUnknownFields();  // They would be copied for each record.
    google::protobuf::RepeatedPtrField<varve::v1::PlainRecord> records;
    records.Swap(header.mutable_records()->mutable_records());
    if (HasProducer(header)) header.mutable_records()->set_sequence_may_skip(true);
    for (varve::v1::PlainRecord& record : records) {
      Item& own = *request.add_items() = header;
      own.mutable_records()->add_records()->Swap(&record);
      origins.push_back(origin);
    }
  }
  return origins;
}

// The choice is made once. For an idempotent producer it depends on the request alone, so that any
// broker divides a retry in the same way.
absl::Status KeyedProducePlan::ChoosePartitions() {
  const uint32_t known = cluster().PartitionCount(common().topic());
  if (known == 0) return UnknownTopic(common().topic());
  if (asked_count_ > known)
    return MakeError(Reason::UNKNOWN_PARTITION, "partition_count is ", asked_count_, ", but topic ",
                     QuoteText(common().topic()), " has ", known, " partitions");
  const uint32_t count = asked_count_ != 0 ? asked_count_ : known;
  const varve::v1::PlainRecords& first = item(0).records();
  const uint64_t keyless = HasProducer(item(0))
                               ? Murmur2(StrCat(first.producer_id(), "/", first.producer_epoch(),
                                                "/", first.first_sequence()))
                               : sticky();
  for (size_t i = 0; i < size(); ++i) ChooseMissingPartition(item(i), count, keyless);
  return absl::OkStatus();
}

// Every batch ends at the last sequence of the request. A partition that has its batch therefore
// takes the next request, but no part of this one that the producer sends again.
std::string KeyedProducePlan::Request(const Items& items, MonoTime /*now*/) {
  varve::v1::ProduceRequest request = common();
  for (const auto& [id, batch] : BatchesOf(items)) {
    Item& joined = *request.add_items();
    for (const size_t at : batch) joined.MergeFrom(item(items[at]));
    if (HasProducer(joined))
      joined.mutable_records()->set_first_sequence(joined.records().first_sequence() +
                                                   static_cast<int32_t>(size() - batch.size()));
  }
  return request.SerializeAsString();
}

absl::StatusOr<CallPlan::Statuses> KeyedProducePlan::Take(const Items& items, NodeId node,
                                                          const std::string& reply) {
  const auto batches = BatchesOf(items);
  varve::v1::ProduceReply part;
  if (!part.ParseFromString(reply) || static_cast<size_t>(part.results_size()) != batches.size())
    return MalformedReply(node);
  google::protobuf::RepeatedPtrField<Result> of_batches;
  of_batches.Swap(part.mutable_results());
  for (size_t i = 0; i < items.size(); ++i) part.add_results();
  auto of_batch = of_batches.begin();
  for (const auto& [id, batch] : batches) {
    Result& next = *of_batch++;
    if (next.has_error()) NameRecordOfRequest(items, batch, next.mutable_error());
    for (const size_t at : batch) {
      *part.mutable_results(static_cast<int>(at)) = next;
      if (!next.has_error()) next.set_base_offset(next.base_offset() + 1);
    }
  }
  return ProducePlan::Take(items, node, part.SerializeAsString());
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
  // This broker's own service refuses such requests.
  if (produce.items().empty() || !CheckProduceOptions(produce).ok()) return nullptr;
  if (!produce.partition_by_key()) return std::make_unique<ProducePlan>(produce, cluster, now);
  std::vector<int> origins = KeyedProducePlan::SeparateRecords(produce);
  return std::make_unique<KeyedProducePlan>(produce, std::move(origins), cluster, now);
}

std::unique_ptr<CallPlan> PlanFetch(google::protobuf::Message& request,
                                    const ClusterAccess& cluster, MonoTime now) {
  auto& fetch = static_cast<varve::v1::FetchRequest&>(request);
  if (fetch.partitions().empty()) return nullptr;
  return std::make_unique<FetchPlan>(fetch, cluster, now);
}

}  // namespace varve::server
