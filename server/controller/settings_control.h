// SettingsControl: stores the settings that hold for the cluster.
#ifndef VARVE_SERVER_CONTROLLER_SETTINGS_CONTROL_H_
#define VARVE_SERVER_CONTROLLER_SETTINGS_CONTROL_H_

#include <memory>
#include <set>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/controller_call.h"
#include "server/api/status_messages.h"
#include "server/cluster/stored_settings.h"
#include "server/controller/metadata_writer.h"

namespace varve::server {

// The settings with which a cluster enters feature level 13. They have this broker's report.
StoredSettings FirstSettings(const ControllerParts& parts);

// StoredSettings has the rules. All settings share one record, so only one change is in flight, and
// the caller of a change must wait while changing() is true.
class SettingsControl {
 public:
  using Done = MetadataWriter::Done;

  SettingsControl(const ControllerParts& parts, MetadataWriter& writer)
      : parts_(parts), writer_(writer) {}

  [[nodiscard]] bool changing() const { return changing_ || writer_.changes_level(); }
  // Takes this broker's own file, and follows changes of the members. Call regularly on the
  // controller.
  void Review();
  // UNKNOWN_BROKER unless the report comes from a member's present directory.
  void TakeReport(const internal::v1::ReportSettingsRequest& report, Done done);
  // Carries out the changes of the cluster's settings in a checked call of alter_broker_settings,
  // in one step with `others`. INVALID_CONFIG for a setting that needs an object store.
  void Alter(const ControllerCall& call, std::vector<EntityChange> others, Done done);
  // Appends `setting_differs`, and `backup_failing` if only other brokers have the object store.
  void AddConditions(std::vector<Condition>* out) const;
  void Stop() { lifetime_.Renew(); }

 private:
  [[nodiscard]] StoredSettings Current() const;
  [[nodiscard]] bool IsStored(const StoredSettings& settings) const;
  // Marks a change as in flight. The returned callback ends that, and announces the new values.
  [[nodiscard]] Done BeginChange(const StoredSettings& next, const Author* author, Done done);

  const ControllerParts parts_;
  MetadataWriter& writer_;
  bool changing_ = false;
  // The latest review that found nothing to change saw these.
  std::shared_ptr<const StoredSettings> reviewed_;
  std::set<NodeId> reviewed_members_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_SETTINGS_CONTROL_H_
