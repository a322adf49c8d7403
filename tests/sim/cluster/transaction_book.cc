#include "tests/sim/cluster/transaction_book.h"

#include <algorithm>
#include <charconv>

namespace varve::clustersim {

TransactionBook::Number TransactionBook::Begin() {
  transactions_.emplace_back();
  return transactions_.size();
}

std::string TransactionBook::Send(Number transaction, const Place& place) {
  std::vector<Record>& records = transactions_[transaction - 1].records;
  records.push_back({place, {}});
  return StrCat(transaction, "/", records.size());
}

size_t TransactionBook::Shown(const Transaction& transaction) {
  return static_cast<size_t>(std::count_if(transaction.records.begin(), transaction.records.end(),
                                           [](const Record& record) { return record.offset; }));
}

void TransactionBook::End(Number number, Outcome outcome) {
  Transaction& transaction = transactions_[number - 1];
  if (transaction.outcome != Outcome::kOpen)
    return oracle_.Violate("transaction ", number, " ended twice");
  transaction.outcome = outcome;
}

void TransactionBook::Committed(Number transaction) {
  ++committed_;
  End(transaction, Outcome::kCommitted);
}

void TransactionBook::Aborted(Number transaction) {
  ++aborted_;
  End(transaction, Outcome::kAborted);
  if (const size_t shown = Shown(transactions_[transaction - 1]); shown > 0)
    oracle_.Violate("transaction ", transaction, " was aborted, and ", shown,
                    " of its records had been read");
}

void TransactionBook::Abandoned(Number transaction) {
  if (!transactions_[transaction - 1].commit_asked) return Aborted(transaction);
  End(transaction, Outcome::kUnknown);
}

void TransactionBook::Found(const Place& place, Offset offset, std::string_view value) {
  const auto at = [&] {
    return StrCat(place.topic, "/", place.partition, " offset ", offset, ": ", value);
  };
  const auto [seen, first] = shown_.emplace(std::pair(place, offset), value);
  if (!first) {
    if (seen->second != value) oracle_.Violate(at(), " was ", seen->second);
    return;
  }
  if (value == kPlainValue) return;
  Number number = 0;
  size_t record = 0;
  const char* const end = value.data() + value.size();
  const auto [slash, bad_number] = std::from_chars(value.data(), end, number);
  const bool parsed = bad_number == std::errc() && slash != end && *slash == '/' &&
                      std::from_chars(slash + 1, end, record).ptr == end;
  if (!parsed || number == 0 || number > transactions_.size() || record == 0 ||
      record > transactions_[number - 1].records.size())
    return oracle_.Violate(at(), " was never sent");
  Transaction& transaction = transactions_[number - 1];
  Record& found = transaction.records[record - 1];
  if (found.place != place) oracle_.Violate(at(), " was sent elsewhere");
  if (found.offset) oracle_.Violate(at(), " is at offset ", *found.offset, ", too");
  found.offset = offset;
  if (transaction.outcome == Outcome::kAborted) oracle_.Violate(at(), " was aborted");
  if (!transaction.commit_asked) oracle_.Violate(at(), " was read before its end was asked for");
}

void TransactionBook::CheckComplete() {
  for (size_t i = 0; i < transactions_.size(); ++i) {
    const Transaction& transaction = transactions_[i];
    const size_t shown = Shown(transaction);
    const size_t records = transaction.records.size();
    const bool whole = transaction.outcome == Outcome::kCommitted ? shown == records
                                                                  : shown == 0 || shown == records;
    if (!whole)
      oracle_.Violate("of the ", records, " records of transaction ", i + 1, " readers get ", shown,
                      transaction.outcome == Outcome::kCommitted ? ", and it is committed" : "");
  }
}

}  // namespace varve::clustersim
