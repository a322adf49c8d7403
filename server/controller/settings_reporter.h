// SettingsReporter: reports this broker's values of the cluster's settings to the controller.
#ifndef VARVE_SERVER_CONTROLLER_SETTINGS_REPORTER_H_
#define VARVE_SERVER_CONTROLLER_SETTINGS_REPORTER_H_

#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/cluster/cluster_settings.h"

namespace varve::server {

class ControllerClient;

struct SettingsReporterParts {
  NodeId self;
  DirectoryId directory;
  const ClusterSettings& settings;
  ControllerClient& controller;
  EventSink& events;
  const Clock& clock;
  Executor& home;  // the metadata partition's shard
};

// Reports whenever the metadata does not show this broker's file. Once it does, an event names each
// value of the file that is not the cluster's. Confined to `home`; the parts must outlive it.
class SettingsReporter {
 public:
  explicit SettingsReporter(SettingsReporterParts parts);

 private:
  void Review();
  void Report(const SettingTexts& file);
  void AnnounceDifferences(const StoredSettings& stored);

  const SettingsReporterParts parts_;
  bool reporting_ = false;
  SettingTexts announced_;  // the cluster's values from which the file is known to differ
  Lifetime lifetime_;
  ClusterSettings::Subscription subscription_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_SETTINGS_REPORTER_H_
