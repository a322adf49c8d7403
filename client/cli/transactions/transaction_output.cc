#include "client/cli/transactions/transaction_output.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_join.h"
#include "client/cli/core/columns.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

std::string StateName(TransactionState state) {
  switch (state) {
    case TransactionState::kEmpty:
      return "empty";
    case TransactionState::kOngoing:
      return "ongoing";
    case TransactionState::kCommitting:
      return "committing";
    case TransactionState::kAborting:
      return "aborting";
    case TransactionState::kUnknown:
      break;
  }
  return "unknown";
}

std::string ProducerText(int64_t id, uint32_t epoch) {
  return std::to_string(id) + "/" + std::to_string(epoch);
}

bool IsDecided(const TransactionSummary& transaction) {
  return transaction.state == TransactionState::kCommitting ||
         transaction.state == TransactionState::kAborting;
}

int64_t RecordsHeldBack(const PartitionStatus& leader) {
  return leader.holding_producer_id < 0 ? 0 : leader.high_watermark - leader.last_stable_offset;
}

struct Hold {
  // What the leaders say of the partitions whose readers wait for this transaction; where most
  // records wait comes first. Internal topics are last: no program reads them.
  std::vector<const PartitionStatus*> partitions;
  std::string why;  // empty: no transaction is open
};

std::string WhyText(const TransactionSummary& transaction, const Hold& hold, int64_t now_ms) {
  if (transaction.state == TransactionState::kOngoing) {
    // Clocks differ.
    const int64_t age = std::max<int64_t>(0, now_ms - transaction.begun_ms);
    return "open for " + AgeText(static_cast<uint64_t>(age)) + " of " +
           AgeText(transaction.timeout_ms) + ", its producer has not ended it";
  }
  if (!IsDecided(transaction)) return "";
  std::string text = transaction.state == TransactionState::kCommitting ? "committed" : "aborted";
  text += ", partitions that lack its marker: " + std::to_string(transaction.partitions);
  std::set<uint32_t> leaders;
  for (const PartitionStatus* partition : hold.partitions) leaders.insert(partition->node);
  return leaders.empty() ? text : text + ", led by node " + absl::StrJoin(leaders, ", ");
}

// `producer_id`: of the transaction that is open or lacks markers.
Hold HoldOf(const TransactionSummary& transaction, int64_t producer_id,
            const PartitionSurvey& partitions, int64_t now_ms) {
  Hold hold;
  if (transaction.state == TransactionState::kEmpty) return hold;
  for (const PartitionReport& report : partitions.partitions) {
    const PartitionStatus* leader = report.leader();
    if (leader != nullptr && leader->holding_producer_id == producer_id)
      hold.partitions.push_back(leader);
  }
  const auto rank = [](const PartitionStatus* leader) {
    return std::pair(leader->topic.starts_with('@'), -RecordsHeldBack(*leader));
  };
  std::stable_sort(hold.partitions.begin(), hold.partitions.end(),
                   [&](const auto* a, const auto* b) { return rank(a) < rank(b); });
  hold.why = WhyText(transaction, hold, now_ms);
  return hold;
}

// "120 of orders/3 (+1)": records of the worst partition, and in how many more there are some.
std::string HoldText(const Hold& hold) {
  if (hold.partitions.empty()) return "-";
  const PartitionStatus& worst = *hold.partitions.front();
  std::string text = std::to_string(RecordsHeldBack(worst)) + " of " + worst.topic + "/" +
                     std::to_string(worst.partition);
  const size_t more = hold.partitions.size() - 1;
  return more == 0 ? text : text + " (+" + std::to_string(more) + ")";
}

std::string HolderText(const PartitionStatus& leader, int64_t this_producer) {
  if (leader.holding_producer_id < 0) return "-";
  if (leader.holding_producer_id == this_producer) return "this one";
  return "producer " + ProducerText(leader.holding_producer_id, leader.holding_producer_epoch);
}

// Null for what no leader says.
Row HeldPartitionRow(const TopicPartition& partition, const PartitionStatus* found,
                     int64_t this_producer) {
  const PartitionStatus none;
  const PartitionStatus& leader = found == nullptr ? none : *found;
  const bool known = found != nullptr && leader.last_stable_offset >= 0;
  const bool held = found != nullptr && leader.holding_producer_id >= 0;
  const Cell high_watermark = NullUnless(found != nullptr, leader.high_watermark);
  return {{"topic", "TOPIC", partition.topic},
          {"partition", "PARTITION", partition.partition},
          {"leader_node", "LEADER", NullUnless(found != nullptr, leader.node, "none")},
          {"last_stable_offset", "LAST STABLE", NullUnless(known, leader.last_stable_offset, "")},
          {"high_watermark", "HIGH WATERMARK", DashUnless(known, high_watermark, "")},
          {"held_back_records", "HELD BACK", NullUnless(known, RecordsHeldBack(leader), "")},
          {"holding_producer_id", kNoHeading, NullUnless(held, leader.holding_producer_id)},
          {"holding_producer_epoch", kNoHeading, NullUnless(held, leader.holding_producer_epoch)},
          {kNoKey, "BY", known ? HolderText(leader, this_producer) : ""}};
}

Cell BegunCell(const TransactionSummary& transaction) {
  return NullUnless(transaction.begun_ms != 0, TimeCell(transaction.begun_ms));
}

Row TransactionRow(const TransactionSummary& one, const Hold& hold) {
  const auto held_row = [&one](const PartitionStatus* leader) {
    return HeldPartitionRow({leader->topic, leader->partition}, leader, one.producer_id);
  };
  return {{"transactional_id", "TRANSACTIONAL ID", one.transactional_id},
          {"state", "STATE", StateName(one.state)},
          {"timeout_ms", one.timeout_ms},
          {"begun", "BEGUN", BegunCell(one)},
          {"partitions", "PARTITIONS", one.partitions},
          {"producer_id", "PRODUCER",
           ShownAs(one.producer_id, ProducerText(one.producer_id, one.producer_epoch))},
          {"producer_epoch", one.producer_epoch},
          {"holds_back", "HOLDS BACK", {RowsJson(hold.partitions, held_row), HoldText(hold)}},
          {"why", "WHY", NullUnless(!hold.why.empty(), hold.why, "")}};
}

Row EndedRow(const EndedTransaction& one) {
  return {{"ended", "ENDED", TimeCell(one.ended_ms)},
          {"outcome", "OUTCOME", one.committed ? "committed" : "aborted"},
          {"by", "BY", one.by},
          {"producer_id", "PRODUCER",
           ShownAs(one.producer_id, ProducerText(one.producer_id, one.producer_epoch))},
          {"producer_epoch", one.producer_epoch}};
}

// What the next one runs under is another pair, and after many transactions another producer id.
int64_t ProducerOf(const TransactionDescription& transaction) {
  return IsDecided(transaction.summary) && !transaction.ended.empty()
             ? transaction.ended.back().producer_id
             : transaction.summary.producer_id;
}

const PartitionStatus* LeaderOf(const TopicPartition& partition,
                                const PartitionSurvey& partitions) {
  for (const PartitionReport& report : partitions.partitions)
    if (report.topic == partition.topic && report.partition == partition.partition)
      return report.leader();
  return nullptr;
}

}  // namespace

std::string RenderTransactionList(const std::vector<TransactionSummary>& transactions,
                                  const PartitionSurvey& partitions, int64_t now_ms,
                                  OutputFormat format, bool bold) {
  // One that is decided has the same producer id still, but for the last of its 32,000 epochs.
  const auto row_of = [&](const TransactionSummary& one) {
    return TransactionRow(one, HoldOf(one, one.producer_id, partitions, now_ms));
  };
  return RenderRows(transactions, row_of, format, bold);
}

std::string RenderTransaction(const TransactionDescription& transaction,
                              const PartitionSurvey& partitions, int64_t now_ms,
                              OutputFormat format, bool bold) {
  const TransactionSummary& summary = transaction.summary;
  const Hold hold = HoldOf(summary, ProducerOf(transaction), partitions, now_ms);
  const auto partition_row = [&](const TopicPartition& partition) {
    return HeldPartitionRow(partition, LeaderOf(partition, partitions), ProducerOf(transaction));
  };
  if (format != OutputFormat::kTable) {
    Json json = RowJson(TransactionRow(summary, hold));
    json["topics"] = RowsJson(transaction.partitions, partition_row);
    json["ended"] = RowsJson(transaction.ended, EndedRow);
    return DumpObject(json, format);
  }
  Table facts({{"TRANSACTIONAL ID"}, {summary.transactional_id}});
  facts.AddRow({"state", StateName(summary.state)});
  facts.AddRow({"begun", BegunCell(summary).text});
  facts.AddRow({"timeout", AgeText(summary.timeout_ms)});
  facts.AddRow({"producer", ProducerText(summary.producer_id, summary.producer_epoch)});
  if (!hold.why.empty()) {
    facts.AddRow({"holds back", HoldText(hold)});
    facts.AddRow({"why", hold.why});
  }
  return facts.Render(bold) + FurtherTable(transaction.partitions, partition_row, bold) +
         FurtherTable(transaction.ended, EndedRow, bold);
}

}  // namespace varve::cli
