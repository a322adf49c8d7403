// FinishedRecords: the argument with which a program names the records that it has finished.
#ifndef VARVE_FINISHED_RECORDS_H_
#define VARVE_FINISHED_RECORDS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <span>
#include <utility>

namespace varve {
inline namespace v0 {
namespace header_internals {

struct RecordName {
  uint64_t receipt;
  int64_t offset;
};
using RecordNames = std::span<const RecordName>;

template <class T>
concept OneRecord = requires(const T& record) {
  RecordName{record.receipt, record.offset};
};

template <class T>
constexpr bool HoldsRecords() {
  if constexpr (requires(T & range) { *std::begin(range); }) {
    return OneRecord<T> || HoldsRecords<decltype(*std::begin(std::declval<T&>()))>();
  } else {
    return OneRecord<T>;
  }
}

template <class T, class Visitor>
void VisitNames(T& records, const Visitor& visit) {
  if constexpr (OneRecord<T>) {
    visit(RecordName{records.receipt, records.offset});
  } else {
    for (auto&& element : records) VisitNames(element, visit);
  }
}

// Calls `take(RecordNames)` at least once. Chunks save a lock for each record and an allocation.
template <class T, class Taker>
void PassNames(T& records, const Taker& take) {
  std::array<RecordName, 128> chunk;
  std::size_t size = 0;
  VisitNames(records, [&](const RecordName& name) {
    if (size == chunk.size()) take(RecordNames(chunk.data(), std::exchange(size, 0)));
    chunk[size++] = name;
  });
  take(RecordNames(chunk.data(), size));
}

}  // namespace header_internals

// One record that a Consumer has returned, or a copy of it, or any range of such: the Records of a
// Poll, a vector that the program has collected, a view, or a list of Records. A record is a
// ReadRecord, an OwnedRecord, or a struct of the program with copies of `receipt` and `offset`.
template <class T>
concept FinishedRecords = header_internals::HoldsRecords<T>();

}  // namespace v0
}  // namespace varve

#endif  // VARVE_FINISHED_RECORDS_H_
