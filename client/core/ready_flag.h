// ReadyFlag: a flag that an event loop can wait for.
#ifndef VARVE_CLIENT_CORE_READY_FLAG_H_
#define VARVE_CLIENT_CORE_READY_FLAG_H_

#include "varve/status.h"

namespace varve::client {

// Not thread-safe. It makes no system call unless a program has asked for the descriptor.
class ReadyFlag {
 public:
  ReadyFlag() = default;
  ReadyFlag(const ReadyFlag&) = delete;
  ReadyFlag& operator=(const ReadyFlag&) = delete;
  ~ReadyFlag();

  void Set(bool ready);
  // Readable exactly while the flag is set.
  Result<int> Descriptor();

 private:
  bool ready_ = false;
  int descriptor_ = -1;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_READY_FLAG_H_
