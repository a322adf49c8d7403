// The length of the time slices that the broker's threads ask of the kernel.
#ifndef VARVE_SERVER_PROCESS_TIME_SLICES_H_
#define VARVE_SERVER_PROCESS_TIME_SLICES_H_

#include <cstdint>

namespace varve::server {

// A request passes through several threads that each work for microseconds. From Linux 6.12 on, a
// thread with a short slice preempts one with a longer slice when it wakes. Its share of the CPU
// stays the same, so this needs no privilege.
enum class TimeSlices : uint8_t { kShort, kDefault };

// Applies to the calling thread and to those that it starts later. It does nothing on an older
// kernel, or if the operator has chosen another scheduling policy.
void UseTimeSlices(TimeSlices slices);

// The threads that are started while this lives get the default slices, so requests preempt them.
class BackgroundThreads {
 public:
  BackgroundThreads() { UseTimeSlices(TimeSlices::kDefault); }
  ~BackgroundThreads() { UseTimeSlices(TimeSlices::kShort); }
  BackgroundThreads(const BackgroundThreads&) = delete;
  BackgroundThreads& operator=(const BackgroundThreads&) = delete;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_TIME_SLICES_H_
