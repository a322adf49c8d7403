// VirtualHost: maps the names that clients use to the names under which the broker stores things.
#ifndef VARVE_SERVER_API_QUEUE_TYPES_VIRTUAL_HOST_H_
#define VARVE_SERVER_API_QUEUE_TYPES_VIRTUAL_HOST_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::server::queues {

inline constexpr std::string_view kDefaultVirtualHost = "/";
inline constexpr size_t kMaxVirtualHostNameBytes = 255;

// One life of a virtual host. A later one of the same name has a higher id, and so shares no stored
// name with it. A plain value.
//
// A stored name is the byte 0xff, the virtual host's name, a NUL, its id in 8 bytes, and the plain
// name. The names of "/" are stored as they are, unless they have that form themselves. So no name
// that a client chooses leads out of its virtual host. Stored names sort by virtual host and then
// by name, with "/" first.
class VirtualHost {
 public:
  static constexpr size_t kMaxPrefixBytes = 2 + kMaxVirtualHostNameBytes + sizeof(uint64_t);

  VirtualHost() = default;  // "/"
  // `name` has no NUL. The id of "/" is 0.
  VirtualHost(std::string_view name, uint64_t id) : prefix_(id == 0 ? "" : MakePrefix(name, id)) {}
  // The virtual host of a stored name.
  static VirtualHost Of(std::string_view stored) {
    const size_t bytes = PrefixBytes(stored);
    return bytes == 0 ? VirtualHost() : VirtualHost(NameIn(stored), IdIn(stored.substr(0, bytes)));
  }

  // The stored name of a queue or a policy.
  [[nodiscard]] std::string Qualify(std::string_view name) const {
    const bool escapes = is_default() && PrefixBytes(name) != 0;
    std::string stored = escapes ? MakePrefix(kDefaultVirtualHost, 0) : prefix_;
    stored.append(name);
    return stored;
  }
  // The default exchange and varve.topic.* are not stored, and keep their names.
  [[nodiscard]] std::string QualifyExchange(std::string_view name) const {
    return name.empty() || name.starts_with("varve.topic.") ? std::string(name) : Qualify(name);
  }
  [[nodiscard]] bool Owns(std::string_view stored) const {
    if (!is_default()) return stored.starts_with(prefix_);
    return IdIn(stored.substr(0, PrefixBytes(stored))) == 0;
  }

  [[nodiscard]] bool is_default() const { return prefix_.empty(); }
  [[nodiscard]] std::string_view name() const { return NameIn(prefix_); }
  [[nodiscard]] uint64_t id() const { return IdIn(prefix_); }
  // What its stored names begin with; empty for "/".
  [[nodiscard]] const std::string& prefix() const { return prefix_; }
  // The first string that sorts behind all names with the prefix. Not for "/".
  [[nodiscard]] std::string end() const { return MakePrefix(name(), id() + 1); }
  auto operator<=>(const VirtualHost&) const = default;

  // The parts of a stored name.
  static size_t PrefixBytes(std::string_view stored) {
    if (!stored.starts_with('\xff')) return 0;
    const size_t nul = stored.find('\0');
    if (nul > kMaxVirtualHostNameBytes + 1 || stored.size() <= nul + sizeof(uint64_t)) return 0;
    return nul + 1 + sizeof(uint64_t);
  }
  static std::string_view NameIn(std::string_view stored) {
    return PrefixBytes(stored) == 0 ? kDefaultVirtualHost : stored.substr(1, stored.find('\0') - 1);
  }

 private:
  static std::string MakePrefix(std::string_view name, uint64_t id) {
    std::string prefix = std::string(1, '\xff').append(name).append(1 + sizeof id, '\0');
    StoreBig<uint64_t>(prefix.data() + prefix.size() - sizeof id, id);
    return prefix;
  }
  static uint64_t IdIn(std::string_view prefix) {
    return prefix.empty() ? 0 : LoadBig<uint64_t>(&prefix[prefix.size() - sizeof(uint64_t)]);
  }

  std::string prefix_;
};

// The longest name is that of a delay queue: this prefix, and the name of an exchange.
inline constexpr std::string_view kDelayQueuePrefix = "amq.delayed.";
inline constexpr size_t kMaxStoredNameBytes =
    VirtualHost::kMaxPrefixBytes + kDelayQueuePrefix.size() + 255;

// The name that clients use. The result points into `stored`, as does that of VirtualHostNameOf.
inline std::string_view PlainName(std::string_view stored) {
  return stored.substr(VirtualHost::PrefixBytes(stored));
}
inline std::string_view VirtualHostNameOf(std::string_view stored) {
  return VirtualHost::NameIn(stored);
}

// A stored name as RabbitMQ writes it in errors, which programs match: 'jobs' in vhost '/'.
inline std::string NameInMessage(std::string_view stored) {
  return StrCat("'", EscapeText(PlainName(stored), 255), "' in vhost '",
                EscapeText(VirtualHostNameOf(stored), kMaxVirtualHostNameBytes), "'");
}
// For varve's own messages and the audit log: "jobs", or "jobs" in virtual host "shop".
inline std::string QuoteName(std::string_view stored) {
  const std::string_view host = VirtualHostNameOf(stored);
  return QuoteText(PlainName(stored)) +
         (host == kDefaultVirtualHost ? "" : " in virtual host " + QuoteText(host));
}

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_API_QUEUE_TYPES_VIRTUAL_HOST_H_
