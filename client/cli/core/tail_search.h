// TailSearch: finds the offset of the Nth record before the end of a partition.
#ifndef VARVE_CLIENT_CLI_CORE_TAIL_SEARCH_H_
#define VARVE_CLIENT_CLI_CORE_TAIL_SEARCH_H_

#include <algorithm>
#include <cstdint>
#include <deque>

namespace varve::cli {

// Not every offset has a visible record, so the search counts records in windows that move towards
// the log start and double in size. The caller reads [from, until), passes each offset to Add and
// calls EndWindow, until done. Behind a wide gap a window may hold a whole log, so the search gives
// it up and bisects it. Pure and not thread-safe.
class TailSearch {
 public:
  TailSearch(int64_t log_start, int64_t end, int64_t records)
      : lowest_(log_start), from_(end), missing_(records) {
    NextWindow(records);
  }

  [[nodiscard]] bool done() const { return done_; }
  // The start of the window, and the result once done.
  [[nodiscard]] int64_t from() const { return from_; }
  [[nodiscard]] int64_t until() const { return until_; }
  // Whether the rest of the window need not be read.
  [[nodiscard]] bool overflows() const { return found_ - missing_ > kMostSurplus; }

  void Add(int64_t offset) {
    if (done_ || offset >= until_ || overflows()) return;
    ++found_;
    if (until_ - from_ <= missing_) return;  // the window cannot hold too many
    newest_.push_back(offset);
    if (found_ > missing_) newest_.pop_front();
  }
  void EndWindow() {
    if (overflows()) {
      lowest_ = newest_.front();
      bisects_ = true;
      from_ = until_;
      return NextWindow(from_ - lowest_);
    }
    if (found_ > missing_) from_ = newest_.front();
    missing_ -= std::min(found_, missing_);
    NextWindow(std::max(missing_, 2 * (until_ - from_)));
  }
  void GiveUp() { done_ = true; }

 private:
  static constexpr int64_t kMostSurplus = 1000;

  void NextWindow(int64_t size) {
    found_ = 0;
    newest_.clear();
    until_ = from_;
    const int64_t left = from_ - lowest_;
    if (bisects_) size = std::min(size, std::max(missing_, left / 2));
    done_ = missing_ == 0 || left <= missing_;
    if (missing_ > 0) from_ -= std::min(size, left);
  }

  int64_t lowest_;  // The result is not below it.
  int64_t from_;
  int64_t until_ = 0;
  int64_t missing_;             // records that the earlier windows did not hold
  int64_t found_ = 0;           // in this window
  std::deque<int64_t> newest_;  // the last `missing_` offsets of this window
  bool bisects_ = false;
  bool done_ = false;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_TAIL_SEARCH_H_
