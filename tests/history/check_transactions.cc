// What readers got of transactions: all or nothing, and never in a circle.
#include <algorithm>
#include <map>
#include <utility>

#include "common/base/strings.h"
#include "tests/history/key_log.h"

namespace varve::history {
namespace {

void CheckTorn(const std::vector<KeyLog>& logs, Findings& findings) {
  const History& history = findings.history();
  if (history.final_processes.empty()) return;
  struct Parts {
    const Operation* seen = nullptr;
    const Operation* missing = nullptr;
  };
  std::map<int64_t, Parts> transactions;
  for (const Operation& part : history.operations) {
    if (part.kind != OperationKind::kProduce || part.transaction == kNone ||
        part.outcome == Outcome::kFail)
      continue;
    const KeyLog& log = logs[part.key];
    const int64_t offset =
        part.outcome == Outcome::kOk ? part.offset : log.FirstOffsetOf(part.value);
    if (offset == kNone) continue;
    Parts& parts = transactions[part.transaction];
    const bool there = log.InTheEnd(offset, part.value);
    (there ? parts.seen : parts.missing) = &part;
  }
  for (const auto& transaction : transactions) {
    const Parts& parts = transaction.second;
    if (parts.seen == nullptr || parts.missing == nullptr) continue;
    findings.Add(AnomalyKind::kTornRead, parts.missing->key,
                 {history.NumberOf(*parts.seen), history.NumberOf(*parts.missing),
                  history.NumberOf(*history.EndOf(*parts.seen))},
                 [&] {
                   return StrCat("of transaction ", transaction.first, " the final read has value ",
                                 parts.seen->value, " and not ", parts.missing->value);
                 });
  }
}

// A fetch within a transaction saw a record of another one.
struct Read {
  int64_t of = kNone;
  uint64_t fetch = 0;
};
using Reads = std::map<int64_t, std::vector<Read>>;

Reads ReadsBetween(const std::vector<KeyLog>& logs, const History& history) {
  Reads reads;
  for (const Operation& fetch : history.operations) {
    if (fetch.kind != OperationKind::kFetch || fetch.transaction == kNone) continue;
    for (const SeenRecord& record : history.RecordsOf(fetch)) {
      const Operation* producer = logs[fetch.key].ProducerOf(history, record.value);
      if (producer == nullptr || producer->transaction == kNone ||
          producer->transaction == fetch.transaction)
        continue;
      reads[fetch.transaction].push_back({producer->transaction, history.NumberOf(fetch)});
    }
  }
  return reads;
}

// Goes from reader to writer, depth first: who is met on the way is its own source.
class CycleSearch {
 public:
  CycleSearch(const Reads& reads, Findings& findings) : reads_(reads), findings_(findings) {}

  void Run() {
    for (const auto& [root, unused] : reads_) {
      Enter(root);
      while (!path_.empty()) Step();
    }
  }

 private:
  struct Visit {
    int64_t transaction;
    size_t next = 0;  // of its reads
  };
  enum class Mark : uint8_t { kOnPath, kDone };

  void Enter(int64_t transaction) {
    const auto [at, first] = marks_.emplace(transaction, Mark::kOnPath);
    if (first) return path_.push_back({transaction});
    if (at->second == Mark::kOnPath) Report(transaction);
  }

  void Step() {
    Visit& visit = path_.back();
    const auto found = reads_.find(visit.transaction);
    if (found != reads_.end() && visit.next < found->second.size())
      return Enter(found->second[visit.next++].of);
    marks_[visit.transaction] = Mark::kDone;
    path_.pop_back();
  }

  void Report(int64_t transaction) {
    auto at = std::find_if(path_.begin(), path_.end(),
                           [&](const Visit& visit) { return visit.transaction == transaction; });
    std::vector<uint64_t> proof;
    std::string circle;
    for (; at != path_.end(); ++at) {
      proof.push_back(reads_.at(at->transaction)[at->next - 1].fetch);
      circle += StrCat(at->transaction, " read records of ");
    }
    const uint32_t key = findings_.history().operations[proof.front()].key;
    findings_.Add(AnomalyKind::kCyclicRead, key, std::move(proof),
                  [&] { return StrCat("transaction ", circle, transaction); });
  }

  const Reads& reads_;
  Findings& findings_;
  std::map<int64_t, Mark> marks_;
  std::vector<Visit> path_;
};

}  // namespace

void CheckTransactions(const std::vector<KeyLog>& logs, Findings& findings) {
  CheckTorn(logs, findings);
  CycleSearch(ReadsBetween(logs, findings.history()), findings).Run();
}

}  // namespace varve::history
