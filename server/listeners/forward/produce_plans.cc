// The plans of Produce.
#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "common/record/record_batch.h"
#include "server/api/request_scope.h"
#include "server/api/sequence_gap.h"
#include "server/cluster/topic_entry.h"
#include "server/listeners/forward/split_plan.h"
#include "server/listeners/grpc/convert/failed_items.h"
#include "server/listeners/grpc/convert/produce_options.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

class ProducePlan : public SplitPlan<varve::v1::ProduceRequest, varve::v1::ProduceReply> {
 public:
  ProducePlan(varve::v1::ProduceRequest& request, const ForwardingCluster& cluster, MonoTime now)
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

// A leader names a bad record by its index in the batch, which the caller has never seen. The
// caller counts the records of `whole`, which begins with the plan's item `first`.
void RenumberBadRecord(const CallPlan::Items& items, const CallPlan::Items& batch, size_t first,
                       const char* whole, varve::v1::Status* error) {
  absl::Status status = DecodeStatus(*error);
  size_t in_batch = 0;
  if (!absl::SimpleAtoi(ErrorDetail("record", status), &in_batch) || in_batch >= batch.size())
    return;
  const size_t index = items[batch[in_batch]] - first;
  status =
      MakeError(ReasonOf(status), "record ", index, " of the ", whole, " is refused, and with it ",
                "the batch for its partition: ", MessageOf(status));
  SetErrorDetail("record", StrCat(index), &status);
  error->Clear();
  EncodeStatus(status, error);
}

// Thousands of copies of an error would exceed the 4 MiB that a stock client accepts.
void ShortenRepeatedErrors(google::protobuf::RepeatedPtrField<varve::v1::ProduceResult>& results) {
  std::map<std::string, int> first_with;
  for (int i = 0; i < results.size(); ++i) {
    if (results[i].error().details().empty()) continue;
    varve::v1::Status& error = *results[i].mutable_error();
    const auto [first, is_new] = first_with.try_emplace(error.SerializeAsString(), i);
    if (is_new) continue;
    error.set_message(StrCat("as record ", first->second));
    error.clear_details();
  }
}

// Gives each record of the items that `divides` selects an item of its own. Returns, for each item
// that the request then has, the index of the item that it comes from.
std::vector<int> SeparateRecords(
    varve::v1::ProduceRequest& request,
    const std::function<bool(const varve::v1::ProduceItem&)>& divides) {
  google::protobuf::RepeatedPtrField<varve::v1::ProduceItem> originals;
  originals.Swap(request.mutable_items());
  std::vector<int> origins;
  for (int origin = 0; origin < originals.size(); ++origin) {
    varve::v1::ProduceItem& header = originals[origin];
    if (!divides(header)) {
      request.add_items()->Swap(&header);
      origins.push_back(origin);
      continue;
    }
    header.DiscardUnknownFields();  // They would be copied for each record.
    google::protobuf::RepeatedPtrField<varve::v1::PlainRecord> records;
    records.Swap(header.mutable_records()->mutable_records());
    if (HasProducer(header)) header.mutable_records()->set_sequence_may_skip(true);
    for (varve::v1::PlainRecord& record : records) {
      varve::v1::ProduceItem& own = *request.add_items() = header;
      own.mutable_records()->add_records()->Swap(&record);
      origins.push_back(origin);
    }
  }
  return origins;
}

// The plan of a request that SeparateRecords has changed, so that each record has a partition and a
// result of its own. The records that share a partition and an item of the request are one batch,
// which a leader gets as an ordinary item.
class SeparatedProducePlan : public ProducePlan {
 public:
  SeparatedProducePlan(varve::v1::ProduceRequest& separated, std::vector<int> origins,
                       const ForwardingCluster& cluster, MonoTime now)
      : ProducePlan(separated, cluster, now), origins_(std::move(origins)) {}

  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    const uint32_t known = cluster().PartitionCount(common().topic());
    const absl::Status chosen = known == 0 ? UnknownTopic(common().topic()) : Prepare(known);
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

 protected:
  // Runs before each attempt, once the topic and its number of partitions are known.
  virtual absl::Status Prepare(uint32_t known) = 0;
  virtual void NumberBatch(Item& /*batch*/) const {}
  // Rewrites a leader's error for the caller. `batch` has positions in `items`.
  virtual void NameBadRecord(const Items& items, const Items& batch,
                             varve::v1::Status* error) const = 0;
  // The range of the plan's items that come from the same item of the request as `index`.
  [[nodiscard]] std::pair<size_t, size_t> SiblingsOf(size_t index) const {
    return {std::ranges::lower_bound(origins_, origins_[index]) - origins_.begin(),
            std::ranges::upper_bound(origins_, origins_[index]) - origins_.begin()};
  }

 private:
  // The positions in `items` of each batch's records. A partition's batches keep their order.
  [[nodiscard]] std::map<std::pair<int, uint32_t>, Items> BatchesOf(const Items& items) const {
    std::map<std::pair<int, uint32_t>, Items> batches;
    for (size_t at = 0; at < items.size(); ++at)
      batches[{origins_[items[at]], item(items[at]).partition()}].push_back(at);
    return batches;
  }

  const std::vector<int> origins_;
};

std::string SeparatedProducePlan::Request(const Items& items, MonoTime /*now*/) {
  varve::v1::ProduceRequest request = common();
  for (const auto& [id, batch] : BatchesOf(items)) {
    Item& joined = *request.add_items();
    for (const size_t at : batch) joined.MergeFrom(item(items[at]));
    NumberBatch(joined);
  }
  return request.SerializeAsString();
}

absl::StatusOr<CallPlan::Statuses> SeparatedProducePlan::Take(const Items& items, NodeId node,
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
    if (next.has_error()) NameBadRecord(items, batch, next.mutable_error());
    for (const size_t at : batch) {
      *part.mutable_results(static_cast<int>(at)) = next;
      if (!next.has_error()) next.set_base_offset(next.base_offset() + 1);
    }
  }
  return ProducePlan::Take(items, node, part.SerializeAsString());
}

// The plan of a request with partition_by_key, whose reply has a result for each record.
class KeyedProducePlan final : public SeparatedProducePlan {
 public:
  KeyedProducePlan(varve::v1::ProduceRequest& separated, std::vector<int> origins,
                   const ForwardingCluster& cluster, MonoTime now)
      : SeparatedProducePlan(separated, std::move(origins), cluster, now),
        asked_count_(common().partition_count()) {
    common().clear_partition_by_key();
    common().clear_partition_count();
    // An older leader can append the batches, unless it would have to accept skipped sequences.
    auto& features = *common().mutable_required_features();
    features.erase(std::remove(features.begin(), features.end(), kFeature), features.end());
    if (HasProducer(item(0))) common().add_required_features(kFeature);
  }

  google::protobuf::Message& Reply() override {
    auto& reply = static_cast<varve::v1::ProduceReply&>(ProducePlan::Reply());
    ShortenRepeatedErrors(*reply.mutable_results());
    reply.set_partition_count(std::max(asked_count_, cluster().PartitionCount(common().topic())));
    return reply;
  }

 private:
  static constexpr const char* kFeature = "partition_by_key";

  absl::Status Prepare(uint32_t known) override;
  // Every batch ends at the last sequence of the request. A partition that has its batch therefore
  // takes the next request, but no part of this one that the producer sends again.
  void NumberBatch(Item& batch) const override {
    if (!HasProducer(batch)) return;
    varve::v1::PlainRecords& records = *batch.mutable_records();
    records.set_first_sequence(records.first_sequence() + static_cast<int32_t>(size()) -
                               records.records_size());
  }
  void NameBadRecord(const Items& items, const Items& batch,
                     varve::v1::Status* error) const override {
    RenumberBadRecord(items, batch, 0, "request", error);
  }

  const uint32_t asked_count_;
};

// The choice is made once. For an idempotent producer it depends on the request alone, so that any
// broker divides a retry in the same way.
absl::Status KeyedProducePlan::Prepare(uint32_t known) {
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

// Whether the item's records may belong to several partitions. The service refuses an item with a
// producer id and no partition.
bool NeedsDividing(const varve::v1::ProduceItem& item) {
  if (item.has_partition() || !item.has_records() || HasProducer(item)) return false;
  const auto& records = item.records().records();
  return std::ranges::any_of(records, [&](const varve::v1::PlainRecord& record) {
    return record.has_key() != records[0].has_key() || record.key() != records[0].key();
  });
}

// The plan of a request in which some items need dividing. Its reply has a result for each item.
class DividedProducePlan final : public SeparatedProducePlan {
 public:
  // A request of more than the permitted `parts` is refused, and need not be separated.
  DividedProducePlan(varve::v1::ProduceRequest& separated, std::vector<int> origins, size_t parts,
                     const ForwardingCluster& cluster, MonoTime now)
      : SeparatedProducePlan(separated, std::move(origins), cluster, now), parts_(parts) {}

  google::protobuf::Message& Reply() override {
    auto& reply = static_cast<varve::v1::ProduceReply&>(ProducePlan::Reply());
    google::protobuf::RepeatedPtrField<Result> of_items;
    for (size_t first = 0, end = 0; first < size(); first = end) {
      end = SiblingsOf(first).second;
      Join(first, end, *of_items.Add());
    }
    reply.mutable_results()->Swap(&of_items);
    return reply;
  }

 private:
  absl::Status Prepare(uint32_t /*known*/) override {
    if (parts_ <= limits::kMaxRequestItems) return absl::OkStatus();
    return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", parts_,
                     " records to divide by ", "their keys, and the limit is ",
                     limits::kMaxRequestItems);
  }
  void NameBadRecord(const Items& items, const Items& batch,
                     varve::v1::Status* error) const override {
    const auto [first, end] = SiblingsOf(items[batch.front()]);
    if (end - first > 1) RenumberBadRecord(items, batch, first, "item", error);
  }
  // Makes the result of a request's item from those of its records.
  void Join(size_t first, size_t end, Result& joined) {
    joined = result(first);
    bool several = false;
    for (size_t i = first; i < end; ++i)
      several = several || item(i).partition() != item(first).partition();
    if (!several) return;
    for (size_t i = first; i < end; ++i) joined.add_record_results()->Swap(&result(i));
    ShortenRepeatedErrors(*joined.mutable_record_results());
    const FailedItems failed = FindFailedItems(joined);
    if (failed.error.ok()) return;
    joined.clear_error();
    EncodeStatus(failed.some_succeeded ? PartlyWritten(failed.error) : failed.error,
                 joined.mutable_error());
  }

  const size_t parts_;
};

}  // namespace

std::unique_ptr<CallPlan> PlanProduce(google::protobuf::Message& request,
                                      const ForwardingCluster& cluster, MonoTime now) {
  auto& produce = static_cast<varve::v1::ProduceRequest&>(request);
  // This broker's own service refuses such requests.
  if (produce.items().empty() || !CheckProduceOptions(produce).ok()) return nullptr;
  if (produce.partition_by_key()) {
    std::vector<int> origins = SeparateRecords(produce, [](const auto& /*item*/) { return true; });
    return std::make_unique<KeyedProducePlan>(produce, std::move(origins), cluster, now);
  }
  size_t parts = 0;
  for (const varve::v1::ProduceItem& item : produce.items())
    parts += NeedsDividing(item) ? item.records().records().size() : 1;
  if (std::cmp_equal(parts, produce.items_size()) || cluster.PartitionCount(produce.topic()) == 1)
    return std::make_unique<ProducePlan>(produce, cluster, now);
  std::vector<int> origins = SeparateRecords(produce, [parts](const auto& item) {
    return parts <= limits::kMaxRequestItems && NeedsDividing(item);
  });
  return std::make_unique<DividedProducePlan>(produce, std::move(origins), parts, cluster, now);
}

}  // namespace varve::server
