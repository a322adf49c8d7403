#include "client/core/ready_flag.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "client/core/status_mapping.h"

namespace varve::client {

ReadyFlag::~ReadyFlag() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

void ReadyFlag::Set(bool ready) {
  if (std::exchange(ready_, ready) == ready || descriptor_ < 0) return;
  // Neither call can fail, because the counter only alternates between 0 and 1.
  eventfd_t count = 1;
  if (ready) {
    ::eventfd_write(descriptor_, count);
  } else {
    ::eventfd_read(descriptor_, &count);
  }
}

Result<int> ReadyFlag::Descriptor() {
  if (descriptor_ < 0) descriptor_ = ::eventfd(ready_ ? 1 : 0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (descriptor_ >= 0) return descriptor_;
  const std::string cause = std::generic_category().message(errno);
  return WithAdvice(Error(Reason::OVERLOADED, "cannot create an event descriptor: ", cause),
                    "Raise the process's limit of open files.");
}

}  // namespace varve::client
