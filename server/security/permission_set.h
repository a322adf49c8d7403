// PermissionSet: RabbitMQ's permissions and topic permissions of all users.
#ifndef VARVE_SERVER_SECURITY_PERMISSION_SET_H_
#define VARVE_SERVER_SECURITY_PERMISSION_SET_H_

#include <cstddef>
#include <map>
#include <optional>
#include <string_view>
#include <tuple>
#include <vector>

#include "common/pattern/pattern.h"
#include "server/api/access.h"
#include "server/api/permission_messages.h"

namespace varve::server {

// INVALID_PATTERN or INVALID_REQUEST for a permission that cannot be stored.
absl::Status CheckPermission(const Permission& permission);
inline size_t PatternBytes(const Permission& permission) {
  return permission.configure.size() + permission.write.size() + permission.read.size();
}

// Keeps the patterns as they were written, and evaluates them by the rules of RabbitMQ 4.2. An
// empty virtual host in a question is "/". A plain value; its const methods are thread-safe.
class PermissionSet {
 public:
  // A pattern that does not compile matches nothing.
  void Put(Permission permission);
  void Erase(const PermissionKey& key);
  [[nodiscard]] const Permission* Find(const PermissionKey& key) const;
  // Sorted. An absent argument selects all.
  [[nodiscard]] std::vector<Permission> List(std::optional<std::string_view> user,
                                             std::optional<std::string_view> virtual_host) const;
  [[nodiscard]] size_t size() const { return entries_.size(); }
  [[nodiscard]] size_t bytes() const { return bytes_; }

  [[nodiscard]] bool Has(std::string_view user, std::string_view virtual_host) const;
  [[nodiscard]] bool Allows(std::string_view user, Operation operation,
                            const Resource& resource) const;
  // Whether the operation's pattern is plainly one that matches every name.
  [[nodiscard]] bool AllowsEvery(std::string_view user, Operation operation,
                                 const Resource& resource) const;
  // True unless a topic permission of the exchange excludes the key.
  [[nodiscard]] bool AllowsKey(std::string_view user, Operation operation, const Resource& exchange,
                               std::string_view key) const;

 private:
  struct Matcher {
    [[nodiscard]] bool Matches(std::string_view name) const {
      return everything || (pattern && pattern->Matches(name));
    }
    bool everything = false;
    std::optional<Pattern> pattern;
  };
  struct Entry {
    // Null for an operation that no pattern allows.
    [[nodiscard]] const Matcher* MatcherOf(Operation operation) const;
    Permission written;
    Matcher configure, write, read;
  };
  using KeyView = std::tuple<std::string_view, std::string_view, std::optional<std::string_view>>;
  struct Order {
    using is_transparent = void;
    static KeyView View(const KeyView& key) { return key; }
    static KeyView View(const PermissionKey& key) {
      return {key.user, key.virtual_host, std::optional<std::string_view>(key.exchange)};
    }
    template <class A, class B>
    bool operator()(const A& a, const B& b) const {
      return View(a) < View(b);
    }
  };

  static Matcher MatcherFor(const PermissionKey& key, std::string_view written);
  [[nodiscard]] const Entry* EntryOf(std::string_view user, std::string_view virtual_host,
                                     std::optional<std::string_view> exchange = {}) const;

  std::map<PermissionKey, Entry, Order> entries_;
  size_t bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_PERMISSION_SET_H_
