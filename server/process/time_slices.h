// Lets the threads that serve requests preempt those that do background work.
#ifndef VARVE_SERVER_PROCESS_TIME_SLICES_H_
#define VARVE_SERVER_PROCESS_TIME_SLICES_H_

namespace varve::server {

// The threads that are started while this lives ask for long time slices. From Linux 6.12 on, a
// thread with a shorter slice preempts them when it wakes. Their share of the CPU stays the same,
// so this needs no privilege. It does nothing if the operator has chosen another scheduling policy.
class BackgroundThreads {
 public:
  BackgroundThreads();
  ~BackgroundThreads();
  BackgroundThreads(const BackgroundThreads&) = delete;
  BackgroundThreads& operator=(const BackgroundThreads&) = delete;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_TIME_SLICES_H_
