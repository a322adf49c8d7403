#include "server/process/time_slices.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace varve::server {
namespace {

// The kernel's struct sched_attr, which glibc declares only from 2.41 on.
struct SchedulingAttributes {
  uint32_t size = sizeof(SchedulingAttributes);
  uint32_t policy = 0;
  uint64_t flags = 0;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime = 0;
  uint64_t deadline = 0;
  uint64_t period = 0;
};

constexpr uint64_t kShortestSliceNanos = 100'000;

}  // namespace

void UseTimeSlices(TimeSlices slices) {
  SchedulingAttributes attributes;
  if (::syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0) return;
  if (attributes.policy != SCHED_OTHER) return;
  attributes.runtime = slices == TimeSlices::kShort ? kShortestSliceNanos : 0;
  ::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace varve::server
