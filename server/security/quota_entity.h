// QuotaEntity: the user, the client id or the pair that a quota is set for.
#ifndef VARVE_SERVER_SECURITY_QUOTA_ENTITY_H_
#define VARVE_SERVER_SECURITY_QUOTA_ENTITY_H_

#include <string>
#include <string_view>

namespace varve::server {

// Each part is a name, "*" for the default, or empty if the entity lacks it.
struct QuotaEntity {
  std::string_view user;
  std::string_view client_id;

  // The stored name. No user name contains the separator.
  [[nodiscard]] std::string Key() const {
    std::string key(user);
    if (!client_id.empty()) key.append(1, '\0').append(client_id);
    return key;
  }
  static QuotaEntity OfKey(std::string_view key) {
    const size_t separator = key.find('\0');
    if (separator == std::string_view::npos) return {key, {}};
    return {key.substr(0, separator), key.substr(separator + 1)};
  }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_QUOTA_ENTITY_H_
