#include "server/listeners/forward/key_plans.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/api/key_replies.h"
#include "server/api/message_fields.h"
#include "server/api/request_scope.h"
#include "server/listeners/forward/split_plan.h"

namespace varve::server {
namespace {

// Where a key lies depends on the topic's partitions. So every part of the call names their number,
// which its leader must share, and the call begins again when this broker learns of more.
template <class ProtoRequest, class ProtoReply>
class KeyPlan : public CallPlan {
 public:
  KeyPlan(ProtoRequest& request, const ForwardingCluster& cluster) : cluster_(cluster) {
    request_.Swap(&request);
  }

  [[nodiscard]] RequestScope Scope() const override { return *CheckKeyRequest(request_); }
  std::vector<absl::StatusOr<NodeId>> Locate(const Items& items) override {
    outdated_ = outdated_ || cluster_.PartitionCounts(request_.topic()) != counts_;
    std::vector<absl::StatusOr<NodeId>> nodes;
    nodes.reserve(items.size());
    for (const size_t item : items) {
      const std::optional<uint32_t> partition = outdated_ ? std::nullopt : PartitionOf(item);
      nodes.push_back(partition ? cluster_.LeaderOf(request_.topic(), *partition) : NodeId());
    }
    return nodes;
  }
  bool BeginNextRound(MonoTime /*now*/) override {
    if (!std::exchange(outdated_, false)) return NextRound();
    Begin();
    return true;
  }
  google::protobuf::Message& Reply() override { return reply_; }

 protected:
  // The derived class must call this once it is constructed.
  void Begin() {
    counts_ = cluster_.PartitionCounts(request_.topic());
    // A topic that is unknown here has one partition, for which the service words the error.
    request_.mutable_part()->set_partition_count(counts_.empty() ? 1 : counts_.back());
    Divide();
  }
  virtual void Divide() = 0;
  // None if the item has nothing to ask in this round.
  [[nodiscard]] virtual std::optional<uint32_t> PartitionOf(size_t item) const = 0;
  virtual bool NextRound() = 0;

  [[nodiscard]] uint32_t partition_count() const { return request_.part().partition_count(); }
  [[nodiscard]] const std::vector<uint32_t>& counts() const { return counts_; }
  ProtoRequest& request() { return request_; }
  [[nodiscard]] const ProtoRequest& request() const { return request_; }
  ProtoReply& reply() { return reply_; }

 private:
  const ForwardingCluster& cluster_;
  ProtoRequest request_;
  ProtoReply reply_;
  std::vector<uint32_t> counts_;
  bool outdated_ = false;
};

// Each record is an item. The first rounds look for the records in the partitions that they had
// before the topic grew, and the last round stores those that were not found.
class ProduceOncePlan final : public KeyPlan<v1::ProduceOnceRequest, v1::ProduceOnceReply> {
 public:
  ProduceOncePlan(v1::ProduceOnceRequest& given, const ForwardingCluster& cluster)
      : KeyPlan(given, cluster), records_(request().records().size()) {
    for (size_t i = 0; i < size(); ++i) reply().add_results();
    Begin();
  }

  [[nodiscard]] size_t size() const override { return records_.size(); }
  [[nodiscard]] Repeat RepeatOf(size_t /*item*/) const override { return Repeat::kIdempotent; }
  std::string Request(const Items& items, MonoTime /*now*/) override {
    v1::ProduceOnceRequest part;
    part.set_topic(request().topic());
    *part.mutable_part() = request().part();
    *part.mutable_required_features() = request().required_features();
    for (const size_t item : items) {
      const v1::IdentifiedRecord& whole = record(item);
      v1::IdentifiedRecord& sent = *part.add_records();
      sent.set_id(whole.id());
      if (stores()) {
        *sent.mutable_record() = whole.record();
        continue;
      }
      if (whole.record().has_key()) sent.mutable_record()->set_key(whole.record().key());
      sent.set_earlier_partition(*PartitionOf(item));
    }
    return part.SerializeAsString();
  }
  absl::StatusOr<Statuses> Take(const Items& items, NodeId node, const std::string& wire) override {
    v1::ProduceOnceReply part;
    if (!part.ParseFromString(wire) || static_cast<size_t>(part.results_size()) != items.size())
      return MalformedReply(node);
    Statuses statuses;
    for (size_t i = 0; i < items.size(); ++i) {
      v1::ProduceOnceResult& got = *part.mutable_results(static_cast<int>(i));
      statuses.push_back(DecodeStatus(got.error()));
      if (!statuses.back().ok() || !(stores() || got.duplicate())) continue;
      records_[items[i]].answered = true;
      reply().mutable_results(static_cast<int>(items[i]))->Swap(&got);
    }
    return statuses;
  }
  bool Fail(size_t item, const absl::Status& why) override {
    records_[item].answered = true;
    v1::ProduceOnceResult& failed = *reply().mutable_results(static_cast<int>(item));
    failed.set_partition(PartitionOfRecord(record(item), partition_count()));
    SetItemError(why, &failed);
    return true;
  }

 private:
  struct Progress {
    std::vector<uint32_t> earlier_partitions;
    bool answered = false;
  };

  [[nodiscard]] const v1::IdentifiedRecord& record(size_t item) const {
    return request().records(static_cast<int>(item));
  }
  [[nodiscard]] bool stores() const { return round_ == look_ups_; }
  void Divide() override {
    round_ = look_ups_ = 0;
    for (size_t item = 0; item < size(); ++item) {
      records_[item].earlier_partitions = EarlierPartitionsOf(record(item), counts());
      look_ups_ = std::max(look_ups_, records_[item].earlier_partitions.size());
    }
  }
  [[nodiscard]] std::optional<uint32_t> PartitionOf(size_t item) const override {
    const Progress& progress = records_[item];
    if (progress.answered) return std::nullopt;
    if (stores()) return PartitionOfRecord(record(item), partition_count());
    if (round_ < progress.earlier_partitions.size()) return progress.earlier_partitions[round_];
    return std::nullopt;
  }
  bool NextRound() override { return round_++ < look_ups_; }

  std::vector<Progress> records_;
  size_t look_ups_ = 0;  // rounds
  size_t round_ = 0;
};

// Each partition to search is an item, and the failure of one fails the call.
template <class ProtoRequest, class ProtoReply>
class KeyReadPlan final : public KeyPlan<ProtoRequest, ProtoReply> {
 public:
  KeyReadPlan(ProtoRequest& given, const ForwardingCluster& cluster)
      : KeyPlan<ProtoRequest, ProtoReply>(given, cluster) {
    this->Begin();
  }

  [[nodiscard]] size_t size() const override { return partitions_.size(); }
  [[nodiscard]] Repeat RepeatOf(size_t /*item*/) const override { return Repeat::kReadOnly; }
  std::string Request(const CallPlan::Items& items, MonoTime /*now*/) override {
    v1::CallPart& part = *this->request().mutable_part();
    part.clear_partitions();
    for (const size_t item : items) part.add_partitions(partitions_[item]);
    return this->request().SerializeAsString();
  }
  absl::StatusOr<CallPlan::Statuses> Take(const CallPlan::Items& items, NodeId node,
                                          const std::string& wire) override {
    ProtoReply part;
    if (!part.ParseFromString(wire)) return MalformedReply(node);
    VARVE_RETURN_IF_ERROR(Merge(part, node));
    return CallPlan::Statuses(items.size());
  }

 private:
  // If the partitions cannot be listed, the service refuses the request in the same way.
  void Divide() override {
    partitions_ = PartitionsToSearch(this->request(), this->partition_count())
                      .value_or(std::vector<uint32_t>{this->partition_count()});
    this->reply().Clear();
  }
  [[nodiscard]] std::optional<uint32_t> PartitionOf(size_t item) const override {
    return partitions_[item];
  }
  bool NextRound() override {
    if constexpr (std::is_same_v<ProtoReply, v1::ReadKeyHistoryReply>)
      FinishHistory(this->request(), &this->reply());
    return false;
  }

  absl::Status Merge(v1::ReadKeysReply& part, NodeId node) {
    const v1::ReadKeysRequest& asked = this->request();
    v1::ReadKeysReply& whole = this->reply();
    if (part.results_size() != asked.keys_size()) return MalformedReply(node);
    while (whole.results_size() < asked.keys_size()) whole.add_results();
    for (int i = 0; i < asked.keys_size(); ++i)
      KeepLatest(asked.keys(i).key(), this->partition_count(), *part.mutable_results(i),
                 whole.mutable_results(i));
    whole.mutable_positions()->MergeFrom(part.positions());
    return LimitKeyResults(asked.allow_omitted(), &whole);
  }
  absl::Status Merge(v1::ReadKeyHistoryReply& part, NodeId /*node*/) {
    MergeHistory(this->request(), this->partition_count(), part, &this->reply());
    return absl::OkStatus();
  }

  std::vector<uint32_t> partitions_;
};

template <class Plan, class ProtoRequest>
std::unique_ptr<CallPlan> PlanIfValid(ProtoRequest& request, const ForwardingCluster& cluster) {
  request.clear_part();
  if (!CheckKeyRequest(request).ok()) return nullptr;
  return std::make_unique<Plan>(request, cluster);
}

}  // namespace

std::unique_ptr<CallPlan> PlanProduceOnce(v1::ProduceOnceRequest& request,
                                          const ForwardingCluster& cluster) {
  return PlanIfValid<ProduceOncePlan>(request, cluster);
}

std::unique_ptr<CallPlan> PlanKeyRead(v1::ReadKeysRequest& request,
                                      const ForwardingCluster& cluster) {
  return PlanIfValid<KeyReadPlan<v1::ReadKeysRequest, v1::ReadKeysReply>>(request, cluster);
}

std::unique_ptr<CallPlan> PlanKeyRead(v1::ReadKeyHistoryRequest& request,
                                      const ForwardingCluster& cluster) {
  return PlanIfValid<KeyReadPlan<v1::ReadKeyHistoryRequest, v1::ReadKeyHistoryReply>>(request,
                                                                                      cluster);
}

}  // namespace varve::server
