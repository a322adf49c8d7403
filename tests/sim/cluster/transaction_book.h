// TransactionBook: what readers of committed records may see of transactions.
#ifndef VARVE_TESTS_SIM_CLUSTER_TRANSACTION_BOOK_H_
#define VARVE_TESTS_SIM_CLUSTER_TRANSACTION_BOOK_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/sim/cluster/oracle.h"

namespace varve::clustersim {

// The promises: of a transaction all records are shown or none; those of a committed one are, those
// of an aborted one are not, and none is before its producer asked to commit; each is at one offset
// for ever. Broken ones go to the oracle.
class TransactionBook {
 public:
  // Number of a transaction, from 1.
  using Number = uint64_t;
  // Of records that belong to no transaction; they may be shown or not.
  static constexpr char kPlainValue[] = "plain";
  explicit TransactionBook(Oracle& oracle) : oracle_(oracle) {}

  Number Begin();
  // The value of one more record of it.
  std::string Send(Number transaction, const Place& place);
  void AskForCommit(Number transaction) { transactions_[transaction - 1].commit_asked = true; }
  void Committed(Number transaction);
  void Aborted(Number transaction);
  // Its producer has lost track of it.
  void Abandoned(Number transaction);
  // A record as a reader of committed ones gets it.
  void Found(const Place& place, Offset offset, std::string_view value);
  // Readers have been shown everything.
  void CheckComplete();

  [[nodiscard]] uint64_t committed() const { return committed_; }
  [[nodiscard]] uint64_t aborted() const { return aborted_; }

 private:
  enum class Outcome : uint8_t { kOpen, kCommitted, kAborted, kUnknown };
  struct Record {
    Place place;
    std::optional<Offset> offset;  // where it was shown
  };
  struct Transaction {
    std::vector<Record> records;
    bool commit_asked = false;
    Outcome outcome = Outcome::kOpen;
  };
  [[nodiscard]] static size_t Shown(const Transaction& transaction);
  void End(Number number, Outcome outcome);

  Oracle& oracle_;
  std::vector<Transaction> transactions_;
  std::map<std::pair<Place, Offset>, std::string> shown_;
  uint64_t committed_ = 0, aborted_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_TRANSACTION_BOOK_H_
