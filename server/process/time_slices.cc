#include "server/process/time_slices.h"

#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>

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

// The threads of the backup, the archive, the object store and RocksDB's flush requests ask for
// this. Request threads keep the default. With shorter slices they would interrupt each other in
// the middle of a batch, which raises the latency of a busy broker by about a third.
constexpr uint64_t kLongSliceNanos = 10'000'000;

// Applies to the calling thread and to those that it starts later. 0 means the kernel's default.
void UseTimeSlices(uint64_t nanos) {
  SchedulingAttributes attributes;
  if (::syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) != 0) return;
  if (attributes.policy != SCHED_OTHER) return;
  attributes.runtime = nanos;
  ::syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace

BackgroundThreads::BackgroundThreads() { UseTimeSlices(kLongSliceNanos); }
BackgroundThreads::~BackgroundThreads() { UseTimeSlices(0); }

}  // namespace varve::server
