// ReservedPort: a port of 127.0.0.1 that one broker after another may listen on.
#ifndef VARVE_COMMON_ENV_RESERVED_PORT_H_
#define VARVE_COMMON_ENV_RESERVED_PORT_H_

#include <string>

#include "absl/status/statusor.h"

namespace varve {

// Bound, and never listening: the system gives the port to nobody who asks for a free one, nor to
// an outgoing connection, while a socket that names it may listen there. For whoever starts brokers
// on one machine (tests, demonstrations); a port that was merely seen to be free may be gone by
// then. The port is held until the object goes; any thread may ask for its address.
class ReservedPort {
 public:
  // A free one. INVALID_CONFIG when the system has none.
  static absl::StatusOr<ReservedPort> Take();
  ReservedPort(ReservedPort&& other) noexcept;
  ReservedPort& operator=(ReservedPort&&) = delete;
  ~ReservedPort();
  // host:port
  [[nodiscard]] std::string address() const { return "127.0.0.1:" + std::to_string(number_); }

 private:
  explicit ReservedPort(int descriptor) : descriptor_(descriptor) {}
  int descriptor_;
  int number_ = 0;
};

}  // namespace varve

#endif  // VARVE_COMMON_ENV_RESERVED_PORT_H_
