// ProgressFilter: finds the progress messages of a subscription that tell the client nothing new.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_PROGRESS_FILTER_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_PROGRESS_FILTER_H_

#include <cstdint>
#include <optional>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "varve/v1/log.pb.h"

namespace varve::server {

// A reader that keeps up reaches the high watermark with every data message, so these would be half
// of all its messages. Not thread-safe.
class ProgressFilter {
 public:
  void NoteData(const v1::SubscribeData& data) { told_[data.handle()].by_data = PositionIn(data); }
  // Only the first one after data can be a repetition, so a silent stream keeps its signs of life.
  bool IsRepetition(const v1::SubscribeProgress& progress) {
    Told& told = told_[progress.handle()];
    const bool same_start =
        std::exchange(told.log_start, progress.log_start()) == progress.log_start();
    return std::exchange(told.by_data, std::nullopt) == PositionIn(progress) && same_start;
  }
  void Forget(uint32_t handle) { told_.erase(handle); }

 private:
  using ToldPosition = std::tuple<uint64_t, int64_t, int64_t, uint32_t>;
  struct Told {
    std::optional<ToldPosition> by_data;
    int64_t log_start = -1;
  };

  template <class Message>
  static ToldPosition PositionIn(const Message& message) {
    return {message.generation(), message.next_offset(), message.high_watermark(),
            message.leader_epoch()};
  }

  std::unordered_map<uint32_t, Told> told_;  // by handle
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_PROGRESS_FILTER_H_
