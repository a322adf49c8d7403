#include "server/queues/core/ready_order.h"

namespace varve::server::queues {

ReadyOrder::ReadyOrder(const Lanes& lanes, const TakenMessages& taken, bool weighted, Turns turns)
    : lanes_(lanes),
      taken_(taken),
      weighted_(weighted),
      turns_(turns),
      requeued_(taken.ready().begin()),
      yielding_(taken.yielding().begin()),
      lane_(lanes.begin()) {}

std::optional<Taken> ReadyOrder::Next() {
  const bool one_yields = yielding_ != taken_.yielding().end();
  if (!one_yields || turns_.passes < kPassesPerTurn) {
    ++turns_.passes;
    std::optional<Taken> next = weighted_ ? NextWeighted() : NextStrict();
    if (next || unread_lane_ || !one_yields) return next;
  }
  turns_.passes = 0;
  return *taken_.Find((yielding_++)->second);
}

std::optional<Taken> ReadyOrder::NextStrict() {
  for (; lane_ != lanes_.end() && position_ == lane_->second.size(); ++lane_) position_ = 0;
  const bool lanes_end = lane_ == lanes_.end();
  if (requeued_ != taken_.ready().end() && (lanes_end || PriorityOf(*requeued_) >= lane_->first))
    return *taken_.Find(*requeued_++);
  if (lanes_end) return std::nullopt;
  return TakeFrom(lane_, &position_);
}

std::optional<Taken> ReadyOrder::NextWeighted() {
  if (requeued_ != taken_.ready().end()) return *taken_.Find(*requeued_++);
  const auto high = lanes_.find(kHighLane);
  const auto normal = lanes_.find(kNormalLane);
  const bool has_normal = normal != lanes_.end() && normal_position_ < normal->second.size();
  bool takes_high = high != lanes_.end() && position_ < high->second.size();
  if (!takes_high && !has_normal) return std::nullopt;
  turns_.lane = (turns_.lane + 1) % kLaneTurns;
  if (turns_.lane == 0 && has_normal && takes_high && position_ < high->second.window().size()) {
    const auto normal_id =
        static_cast<uint32_t>(normal->second.progress().head() + normal_position_);
    takes_high =
        static_cast<int32_t>(normal_id - high->second.window()[position_].normal_before) >= 0;
  }
  return takes_high ? TakeFrom(high, &position_) : TakeFrom(normal, &normal_position_);
}

std::optional<Taken> ReadyOrder::TakeFrom(Lanes::const_iterator lane, size_t* position) {
  if (*position < lane->second.window().size()) return Taken{lane->second.window()[(*position)++]};
  unread_lane_ = lane->first;
  return std::nullopt;
}

}  // namespace varve::server::queues
