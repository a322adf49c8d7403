// Defects of transactions that tests plant (common/base/planted_defect.h).
#ifndef VARVE_SERVER_TRANSACTIONS_TRANSACTION_DEFECT_H_
#define VARVE_SERVER_TRANSACTIONS_TRANSACTION_DEFECT_H_

#include <cstdint>

#include "common/base/planted_defect.h"

namespace varve::server {

enum class TransactionDefect : uint8_t {
  kNone,
  // The coordinator.
  kPairUsedTwice,         // the next transaction begins under the pair of the one before
  kPreviousIgnored,       // a transaction begins while markers of the one before are under way
  kLateEnlistmentTaken,   // one of a transaction that is decided
  kMarkersForgotten,      // by the next coordinator
  kRetriedCommitRefused,  // a commit that is asked for again
  kLateEndCounts,         // one of an earlier transaction ends that of now
  kFormerLeftOpen,        // nobody ends what a former instance began
  kPartitionLeftOut,      // one that is enlisted gets no marker
  kLateMarkedCounts,      // the acknowledgement of an earlier marker counts for the current one
  // The leader of a partition.
  kMarkerOvertaken,        // a plain batch of the next epoch makes the marker look like a duplicate
  kDecisionNumberIgnored,  // a late classic marker ends the next transaction
  kPermitForAnyPair,       // one for an earlier transaction counts for the next
  kUnasked,                // no permit is needed
  kAbortedRemembered,      // the next transaction's first batch is taken for one of them
};

template <class Partitions>
void WronglyDropOneOfSeveral(Partitions* partitions) {
  if (partitions->size() > 1) partitions->erase(partitions->begin());
}

template <class Permits>
void WronglyPermitAll(uint64_t number, Permits* permits) {
  for (auto& [pair, given] : *permits) given = number;
}

inline TransactionDefect& planted_transaction_defect = DefectSwitch<TransactionDefect>::planted;

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_TRANSACTION_DEFECT_H_
