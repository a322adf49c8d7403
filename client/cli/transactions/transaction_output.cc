#include "client/cli/transactions/transaction_output.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_join.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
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

std::string BegunText(const TransactionSummary& transaction) {
  return transaction.begun_ms == 0 ? "-" : FormatTime(transaction.begun_ms);
}

bool IsDecided(const TransactionSummary& transaction) {
  return transaction.state == TransactionState::kCommitting ||
         transaction.state == TransactionState::kAborting;
}

// --- Who is held back, and why
// ------------------------------------------------------------------------------------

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

// --- JSON
// ------------------------------------------------------------------------------------

// Null for what no leader says.
Json PartitionJson(const std::string& topic, uint32_t partition, const PartitionStatus* leader) {
  const bool known = leader != nullptr && leader->last_stable_offset >= 0;
  Json json;
  json["topic"] = topic;
  json["partition"] = partition;
  json["leader_node"] = NodeJson(leader == nullptr ? 0 : leader->node);
  json["high_watermark"] = leader == nullptr ? Json(nullptr) : Json(leader->high_watermark);
  json["held_back_records"] = known ? Json(RecordsHeldBack(*leader)) : Json(nullptr);
  AddHolder(leader, &json);
  return json;
}

Json SummaryJson(const TransactionSummary& transaction, const Hold& hold) {
  Json json;
  json["transactional_id"] = transaction.transactional_id;
  json["state"] = StateName(transaction.state);
  json["producer_id"] = transaction.producer_id;
  json["producer_epoch"] = transaction.producer_epoch;
  json["timeout_ms"] = transaction.timeout_ms;
  json["begun"] =
      transaction.begun_ms == 0 ? Json(nullptr) : Json(FormatTime(transaction.begun_ms));
  json["partitions"] = transaction.partitions;
  json["holds_back"] = Json::array();
  for (const PartitionStatus* leader : hold.partitions)
    json["holds_back"].push_back(PartitionJson(leader->topic, leader->partition, leader));
  json["why"] = hold.why.empty() ? Json(nullptr) : Json(hold.why);
  return json;
}

// --- One transactional id
// ------------------------------------------------------------------------------------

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

std::string HolderText(const PartitionStatus& leader, int64_t this_producer) {
  if (leader.holding_producer_id < 0) return "-";
  if (leader.holding_producer_id == this_producer) return "this one";
  return "producer " + ProducerText(leader.holding_producer_id, leader.holding_producer_epoch);
}

std::string PartitionTable(const TransactionDescription& transaction,
                           const PartitionSurvey& partitions, bool bold) {
  Table table({{"TOPIC"},
               {"PARTITION", Align::kRight},
               {"LEADER", Align::kRight},
               {"LAST STABLE", Align::kRight},
               {"HIGH WATERMARK", Align::kRight},
               {"HELD BACK", Align::kRight},
               {"BY"}});
  for (const TopicPartition& partition : transaction.partitions) {
    const PartitionStatus* leader = LeaderOf(partition, partitions);
    std::vector<std::string> cells = {partition.topic, std::to_string(partition.partition),
                                      leader == nullptr ? "none" : std::to_string(leader->node)};
    if (leader != nullptr && leader->last_stable_offset >= 0)
      cells.insert(
          cells.end(),
          {std::to_string(leader->last_stable_offset), std::to_string(leader->high_watermark),
           std::to_string(RecordsHeldBack(*leader)), HolderText(*leader, ProducerOf(transaction))});
    table.AddRow(std::move(cells));
  }
  return table.Render(bold);
}

}  // namespace

std::string RenderTransactionList(const std::vector<TransactionSummary>& transactions,
                                  const PartitionSurvey& partitions, int64_t now_ms,
                                  OutputFormat format, bool bold) {
  // One that is decided has the same producer id still, but for the last of its 32,000 epochs.
  const auto hold_of = [&](const TransactionSummary& transaction) {
    return HoldOf(transaction, transaction.producer_id, partitions, now_ms);
  };
  if (format != OutputFormat::kTable) {
    const auto convert = [&](const auto& one) { return SummaryJson(one, hold_of(one)); };
    return DumpJson(EachAsJson(transactions, convert), format);
  }
  Table table({{"TRANSACTIONAL ID"},
               {"STATE"},
               {"BEGUN"},
               {"PARTITIONS", Align::kRight},
               {"PRODUCER", Align::kRight},
               {"HOLDS BACK"},
               {"WHY"}});
  for (const TransactionSummary& one : transactions) {
    const Hold hold = hold_of(one);
    table.AddRow({one.transactional_id, StateName(one.state), BegunText(one),
                  std::to_string(one.partitions), ProducerText(one.producer_id, one.producer_epoch),
                  HoldText(hold), hold.why});
  }
  return table.Render(bold);
}

std::string RenderTransaction(const TransactionDescription& transaction,
                              const PartitionSurvey& partitions, int64_t now_ms,
                              OutputFormat format, bool bold) {
  const TransactionSummary& summary = transaction.summary;
  const Hold hold = HoldOf(summary, ProducerOf(transaction), partitions, now_ms);
  if (format != OutputFormat::kTable) {
    Json json = SummaryJson(summary, hold);
    json["topics"] = Json::array();
    for (const TopicPartition& partition : transaction.partitions)
      json["topics"].push_back(
          PartitionJson(partition.topic, partition.partition, LeaderOf(partition, partitions)));
    json["ended"] = Json::array();
    for (const EndedTransaction& ended : transaction.ended)
      json["ended"].push_back({{"producer_id", ended.producer_id},
                               {"producer_epoch", ended.producer_epoch},
                               {"outcome", ended.committed ? "committed" : "aborted"},
                               {"by", ended.by},
                               {"ended", FormatTime(ended.ended_ms)}});
    return DumpObject(json, format);
  }
  Table facts({{"TRANSACTIONAL ID"}, {summary.transactional_id}});
  facts.AddRow({"state", StateName(summary.state)});
  facts.AddRow({"begun", BegunText(summary)});
  facts.AddRow({"timeout", AgeText(summary.timeout_ms)});
  facts.AddRow({"producer", ProducerText(summary.producer_id, summary.producer_epoch)});
  if (!hold.why.empty()) {
    facts.AddRow({"holds back", HoldText(hold)});
    facts.AddRow({"why", hold.why});
  }
  std::string text = facts.Render(bold);
  if (!transaction.partitions.empty()) text += "\n" + PartitionTable(transaction, partitions, bold);
  if (!transaction.ended.empty()) {
    Table ended({{"ENDED"}, {"OUTCOME"}, {"BY"}, {"PRODUCER", Align::kRight}});
    for (const EndedTransaction& one : transaction.ended)
      ended.AddRow({FormatTime(one.ended_ms), one.committed ? "committed" : "aborted", one.by,
                    ProducerText(one.producer_id, one.producer_epoch)});
    text += "\n" + ended.Render(bold);
  }
  return text;
}

}  // namespace varve::cli
