// File descriptors for the real file system.
#ifndef VARVE_COMMON_ENV_POSIX_DESCRIPTOR_H_
#define VARVE_COMMON_ENV_POSIX_DESCRIPTOR_H_

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <string>
#include <utility>

namespace varve::posix {

// Calls `call` again as long as a signal interrupts it.
template <class Call>
auto Retrying(Call call) {
  decltype(call()) result;
  do {
    result = call();
  } while (result < 0 && errno == EINTR);
  return result;
}

// Closes on destruction. close is not repeated on EINTR: Linux has released the number by then.
class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor& operator=(Descriptor&&) = delete;
  ~Descriptor() {
    if (fd_ >= 0) close(fd_);
  }
  [[nodiscard]] int get() const { return fd_; }
  [[nodiscard]] bool ok() const { return fd_ >= 0; }

 private:
  int fd_;
};

inline Descriptor OpenDescriptor(const std::string& path, int flags) {
  return Descriptor(Retrying([&] { return open(path.c_str(), flags | O_CLOEXEC, 0600); }));
}

}  // namespace varve::posix

#endif  // VARVE_COMMON_ENV_POSIX_DESCRIPTOR_H_
