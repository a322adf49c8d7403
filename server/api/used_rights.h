// UsedRights: the rights that one connection or stream has used.
#ifndef VARVE_SERVER_API_USED_RIGHTS_H_
#define VARVE_SERVER_API_USED_RIGHTS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>

#include "absl/status/status.h"
#include "server/api/request_context.h"

namespace varve::server {

class Gate;
class Security;

// A listener uses it to end a connection or stream when its user loses a right. It only decides
// about that: the Gate checks every request whatever is noted here. Thread-safe.
class UsedRights {
 public:
  // It remembers at least the most recently used rights of this size, and at most twice as much.
  // Once it has forgotten one, any right that the user loses counts as used.
  static constexpr size_t kGenerationBytes = 128 << 10;
  // The size of a right, besides the names of its resource and its virtual host.
  static constexpr size_t kBytesPerRight = 96;

  // Makes the Gate note the rights that it grants to `context` and to its later copies. It does
  // nothing if `security` is null, or if the context has its UsedRights already.
  static void Track(const Security* security, RequestContext* context);
  // Returns the Gate's denial of a right that `context` has used and no longer has, and forgets
  // that right. Returns UNAVAILABLE if the user may have lost a right that was forgotten, so that
  // the client connects again and is checked afresh. Returns OK if the login itself is gone; the
  // listener learns that from Security::CheckIdentity. It takes no lock while no user or ACL has
  // changed.
  static absl::Status Check(const Gate& gate, const RequestContext& context);

  // Makes the next Check look at every right, because the groups of the user have changed.
  void Invalidate();

  // `revision` is that of the Security before the right was granted.
  void Note(Operation operation, const Resource& resource, uint64_t revision);

 private:
  using Right = std::tuple<Operation, Resource::Kind, std::string,
                           std::string>;  // ends with the virtual host
  using RightView = std::tuple<Operation, Resource::Kind, std::string_view, std::string_view>;
  // Lets a look-up go without a copy of the name.
  struct RightOrder {
    using is_transparent = void;
    bool operator()(const RightView& a, const RightView& b) const { return a < b; }
  };
  using RightSet = std::set<Right, RightOrder>;

  struct Loss {
    std::optional<Right> right;  // absent: it may be one that was forgotten
  };

  std::optional<Loss> TakeLoss(const Gate& gate, const RequestContext& context);

  std::mutex mutex_;  // guards the sets, and the writes of valid_at_
  RightSet recent_;
  RightSet older_;
  size_t recent_bytes_ = 0;
  bool forgot_ = false;
  // No right that was noted had been lost at this revision.
  std::atomic<uint64_t> valid_at_{UINT64_MAX};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_USED_RIGHTS_H_
