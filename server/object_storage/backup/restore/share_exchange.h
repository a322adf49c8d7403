// ShareExchange: how the brokers of a restored cluster agree on their shares before it runs.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_EXCHANGE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_EXCHANGE_H_

#include <functional>
#include <map>
#include <string>

#include "common/env/await.h"
#include "server/api/peer_service.h"
#include "server/object_storage/backup/restore/restore_options.h"
#include "server/object_storage/backup/restore/share_plan.h"

namespace varve::server {

struct SeedNode;

// Each broker puts its state into its answers to Hello, and asks for that of the others. The first
// seed announces the plan, and the others their free space and what they have loaded. Nothing is
// sent just once, so any broker may restart at any time. Confined to `home`.
class ShareExchange {
 public:
  using Answers = std::map<NodeId, HelloReply>;

  // Both must outlive the exchange.
  ShareExchange(const RestoreParts& parts, const RestoreOptions& options)
      : parts_(parts), options_(options) {}

  // This broker's share before it has loaded anything.
  [[nodiscard]] stored::RestoreShare OwnShare() const;
  void Announce(std::string note) const;
  // Asks the other seeds once. A caller that has just asked `pauses` first.
  Async<Answers> Poll(bool pauses) const;
  // Reports what this broker waits for, unless that is unchanged.
  void NoteWait(std::string what);

  // For the first seed. It adds what an earlier run has saved in DIR/restore-plan to `plan`.
  absl::Status Resume(RestorePlan* plan) const;
  absl::Status Save(const RestorePlan& plan) const;
  void Forget() const;
  void AnnouncePlan(RestorePlan plan) const;
  // Announces the plan, and updates its shares from the answers until all are `ready`.
  AsyncStatus AwaitShares(RestorePlan* plan, std::string what,
                          std::function<bool(const stored::RestoreShare&)> ready);

 private:
  Async<void> Ask(const SeedNode& seed, Answers* answers) const;
  [[nodiscard]] std::string PlanPath() const;

  const RestoreParts& parts_;
  const RestoreOptions& options_;
  std::string waiting_for_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_EXCHANGE_H_
