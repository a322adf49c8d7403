// The iterator of Records. It tells a Consumer how far the program's loop has come, so that a loop
// that ends early commits no record that it has not finished. Programs use nothing of it by name.
#ifndef VARVE_RECORD_ITERATOR_H_
#define VARVE_RECORD_ITERATOR_H_

#include <atomic>
#include <concepts>
#include <cstddef>
#include <exception>
#include <memory>
#include <utility>

namespace varve::client {

// Shared by one Records object, its iterators and the consumer.
struct LoopProgress {
  enum class State { kUnknown, kRunning, kLeft, kThrew, kCompleted };

  void NoteIndex(std::size_t index) noexcept {
    const std::size_t next = indexed.load(std::memory_order_relaxed);
    if (index == next) indexed.store(next + 1, std::memory_order_relaxed);
    if (index > next) opaque.store(true, std::memory_order_relaxed);
  }

  std::atomic<State> state{State::kUnknown};  // of the latest loop over iterators
  std::atomic<std::size_t> entered{0};        // how many records that loop has begun with
  std::atomic<std::size_t> indexed{0};        // how many were read by index since then, in order
  std::atomic<bool> opaque{false};  // The program has had them in a way that cannot be followed.
};

// `Base` is the iterator of a vector, which this one replaces in every use. Only the object that
// begin() has returned reports progress, or the one that it was moved to, as in a view. It does so
// only while it is compared, read and incremented in place, as in a range-based for. The algorithms
// outside std::ranges copy their iterators, so a search with one of them is no loop.
template <class Base>
class RecordIterator : public Base {
 public:
  using element_type = const typename Base::value_type;
  using typename Base::difference_type;

  RecordIterator() = default;
  RecordIterator(Base at) : Base(at) {}  // NOLINT(google-explicit-constructor)
  RecordIterator(Base first, std::size_t size, std::shared_ptr<LoopProgress> progress)
      : Base(first), progress_(std::move(progress)), size_(size) {}
  RecordIterator(const RecordIterator& other) : Base(other) { other.NoteCopy(); }
  RecordIterator(RecordIterator&& other) noexcept { *this = std::move(other); }
  RecordIterator& operator=(const RecordIterator& other) {
    if (this == &other) return *this;
    Detach();
    other.NoteCopy();
    Base::operator=(other);
    return *this;
  }
  RecordIterator& operator=(RecordIterator&& other) noexcept {
    if (this == &other) return *this;
    Detach();
    Base::operator=(other);
    progress_ = std::move(other.progress_);
    size_ = other.size_;
    index_ = other.index_;
    entered_ = other.entered_;
    exceptions_ = other.exceptions_;
    compared_ = other.compared_;
    return *this;
  }
  ~RecordIterator() { Leave(); }

  element_type& operator*() const { return *operator->(); }
  element_type* operator->() const {
    if (progress_ && compared_) Enter();
    return Base::operator->();
  }
  element_type& operator[](difference_type n) const { return *(*this + n); }

  RecordIterator& operator++() {
    Base::operator++();
    if (++index_ == size_) Leave();
    return *this;
  }
  RecordIterator operator++(int) {
    const Base before = *this;
    if (progress_ && compared_) Enter();
    ++*this;
    return before;
  }
  RecordIterator& operator+=(difference_type n) {
    Detach();
    Base::operator+=(n);
    return *this;
  }
  RecordIterator& operator-=(difference_type n) { return *this += -n; }
  RecordIterator& operator--() { return *this += -1; }
  RecordIterator operator--(int) { return (*this += -1) + 1; }
  RecordIterator operator+(difference_type n) const {
    NoteCopy();
    return Base::operator+(n);
  }
  RecordIterator operator-(difference_type n) const { return *this + -n; }
  friend RecordIterator operator+(difference_type n, const RecordIterator& at) { return at + n; }

  // These are templates, so that a comparison with a Base has only the operators of Base.
  template <std::same_as<RecordIterator> Same>
  friend bool operator==(const Same& a, const Same& b) {
    return a.Equals(b);
  }
  template <std::same_as<RecordIterator> Same>
  friend bool operator!=(const Same& a, const Same& b) {
    return !a.Equals(b);
  }
  template <std::same_as<RecordIterator> Same>
  friend bool operator<(const Same& a, const Same& b) {
    return !a.Equals(b) && static_cast<const Base&>(a) < static_cast<const Base&>(b);
  }

 private:
  friend struct std::pointer_traits<RecordIterator>;
  bool Equals(const Base& other) const {
    if (progress_) compared_ = true;
    return static_cast<const Base&>(*this) == other;
  }
  void Enter() const {
    if (entered_ == 0) exceptions_ = std::uncaught_exceptions();
    entered_ = index_ + 1;
    progress_->entered.store(entered_, std::memory_order_release);
    progress_->state.store(LoopProgress::State::kRunning, std::memory_order_release);
  }
  void Leave() {
    using State = LoopProgress::State;
    const std::shared_ptr<LoopProgress> progress = std::move(progress_);
    if (!progress || entered_ == 0) return;
    const State early = std::uncaught_exceptions() > exceptions_ ? State::kThrew : State::kLeft;
    progress->indexed = 0;
    progress->entered = entered_;  // A loop in this one's body has overwritten it.
    progress->state = index_ == size_ ? State::kCompleted : early;
  }
  // The copy may do the rest of the work. A running loop is followed again from its next read.
  void NoteCopy() const {
    if (!progress_) return;
    progress_->opaque = true;
    if (std::exchange(entered_, 0) > 0) {
      progress_->state = LoopProgress::State::kUnknown;
    } else if (!compared_) {
      progress_ = nullptr;
    }
  }
  void Detach() const {
    NoteCopy();
    progress_ = nullptr;
  }

  mutable std::shared_ptr<LoopProgress> progress_;  // null: this iterator reports nothing
  std::size_t size_ = 0;
  std::size_t index_ = 0;
  mutable std::size_t entered_ = 0;
  mutable int exceptions_ = 0;
  mutable bool compared_ = false;
};

}  // namespace varve::client

// A span of the records gets their address here, and its loops cannot be followed.
template <class Base>
struct std::pointer_traits<varve::client::RecordIterator<Base>> {
  using pointer = varve::client::RecordIterator<Base>;
  using element_type = typename pointer::element_type;
  using difference_type = typename pointer::difference_type;
  static element_type* to_address(const pointer& at) noexcept {
    at.Detach();
    return at.operator->();
  }
};

#endif  // VARVE_RECORD_ITERATOR_H_
