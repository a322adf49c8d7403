// Logs of keyed records, and the folds that they stand for.
#ifndef VARVE_TESTS_STORAGE_LOG_KEYED_LOG_H_
#define VARVE_TESTS_STORAGE_LOG_KEYED_LOG_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/log/entry.h"
#include "common/log/log_state.h"
#include "common/log/transaction_state.h"

namespace varve::storage {

struct KeyedRecord {
  std::string key;
  std::optional<std::string> value;  // none: a tombstone
};

// Continues a log. Appended `age` ms after the entry before.
Entry KeyedEntry(GroupId group, const LogEnd& end, Term term,
                 const std::vector<KeyedRecord>& records, int64_t age = 1,
                 const ProducerPair& transaction = {});
// The end of a transaction.
Entry MarkerEntry(GroupId group, const LogEnd& end, Term term, const ProducerPair& transaction,
                  TransactionOutcome outcome);

// What the keys stand for once everything up to `through` is applied, but for what was sent in the
// transactions `without`.
using Fold = std::map<std::string, std::string>;
Fold FoldOf(const std::vector<Entry>& entries, Index through,
            const std::set<ProducerPair>& without = {});
// The offsets of all records, in order.
std::vector<Offset> OffsetsOf(const std::vector<Entry>& entries);
// Empty when indices and offsets follow each other, no frame covers two terms and every frame
// verifies; else what is wrong.
std::string WhyNotWhole(const std::vector<Entry>& entries);

}  // namespace varve::storage

#endif  // VARVE_TESTS_STORAGE_LOG_KEYED_LOG_H_
