// DefinitionsExport: writes a cluster's definitions as a file that RabbitMQ accepts.
#ifndef VARVE_COMMON_DEFINITIONS_DEFINITIONS_EXPORT_H_
#define VARVE_COMMON_DEFINITIONS_DEFINITIONS_EXPORT_H_

#include <cstddef>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/entities.h"
#include "varve/v1/security.pb.h"

namespace varve::definitions {

// An export lists so many omissions, and counts the rest.
inline constexpr size_t kMaxExportOmissions = 1000;

// It reads one page of a listing at a time, so it is no snapshot. It has only what the caller may
// describe. Not thread-safe.
class DefinitionsExport {
 public:
  // An empty `virtual_host` exports all of them, with users and permissions. `calls` must outlive
  // this object.
  DefinitionsExport(ClusterCalls& calls, std::string virtual_host);

  // Appends the next part of the file, and returns whether more follow.
  absl::StatusOr<bool> Append(std::string& out);
  // Complete after the last part.
  [[nodiscard]] const std::vector<Omission>& omissions() const { return omissions_; }

 private:
  // Each step returns whether it must run again.
  absl::StatusOr<bool> WriteHead();
  absl::StatusOr<bool> WriteUsers();
  absl::StatusOr<bool> WriteLimits();
  absl::StatusOr<bool> WritePolicies();
  absl::StatusOr<bool> WriteExchanges();
  absl::StatusOr<bool> WriteQueues();
  absl::StatusOr<bool> WriteBindings();
  absl::StatusOr<bool> WriteEnd();

  absl::Status WritePermissions(const v1::ListUsersReply& users);
  // `stored` is null if the user has no permission in the virtual host.
  void WritePermission(const v1::User& user, const std::string& virtual_host,
                       const v1::Permission* stored, const std::vector<v1::Acl>& acls);
  Json PolicyEntry(const std::string& kind, const v1::Policy& policy);
  void WriteQueue(const v1::Queue& queue);
  void WriteBinding(const v1::Binding& binding);
  // Begins the array of that name, unless it is the current one.
  void Open(const std::string& member);
  void Write(Json entry);
  void Omit(std::string kind, const std::string& virtual_host, std::string name,
            std::string reason);

  ClusterCalls& calls_;
  const std::string virtual_host_;
  size_t step_ = 0;
  std::string text_;    // that Append has not handed over yet
  std::string member_;  // the array that is open
  bool member_is_empty_ = true;
  std::vector<std::string> virtual_hosts_;
  std::set<std::string> quorum_hosts_;  // by their default queue type
  v1::ListExchangesRequest exchanges_;
  v1::ListQueuesRequest queues_;
  v1::ListBindingsRequest bindings_;
  // Hashes of the queues that are not exported, so that their bindings are not either.
  std::set<size_t> private_queues_;
  std::vector<Omission> omissions_;
  size_t unlisted_omissions_ = 0;
};

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_DEFINITIONS_EXPORT_H_
