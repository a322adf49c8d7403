// BrokerChoice: which of the bootstrap brokers is asked first.
#ifndef VARVE_CLIENT_CORE_BROKER_CHOICE_H_
#define VARVE_CLIENT_CORE_BROKER_CHOICE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace varve::client {

// Thread-safe. Brokers are numbers below `count`, of which there is one at least. Whoever answered
// last is asked first. Whoever was silent is not turned to until it answers again, as long as there
// is anybody else: a frozen process takes a question, and costs its whole timeout. Where all
// others were silent at some time, the latest of them is passed by: the rest may be back by now.
class BrokerChoice {
 public:
  explicit BrokerChoice(size_t count) : count_(count) {}

  [[nodiscard]] size_t first() const { return first_; }
  void OnAnswer(size_t broker) {
    first_ = broker;
    silent_ &= ~BitOf(broker);
  }
  void OnSilence(size_t broker) {
    silent_ |= BitOf(broker);
    silent_last_ = broker;
  }
  // The first one said nothing of use.
  void TurnToNext() {
    const size_t from = first_;
    const uint64_t silent = silent_;
    size_t steps = 1;
    while (steps < count_ && (silent & BitOf((from + steps) % count_)) != 0) ++steps;
    if (steps == count_) steps = count_ > 2 && (from + 1) % count_ == silent_last_ ? 2 : 1;
    first_ = (from + steps) % count_;
  }

 private:
  // Of more brokers than that, the silence is not remembered.
  static uint64_t BitOf(size_t broker) { return broker < 64 ? uint64_t{1} << broker : 0; }
  const size_t count_;
  std::atomic<size_t> first_{0};
  std::atomic<uint64_t> silent_{0};
  std::atomic<size_t> silent_last_{0};
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_BROKER_CHOICE_H_
