#include "server/process/process_report.h"

#include <sys/utsname.h>

#include <memory>
#include <string>

#include "common/http/redaction.h"
#include "server/process/metrics_source.h"

namespace varve::server {
namespace {

// Settings name the files that hold secrets, so only a URL can contain one. A URL that the broker
// does not use is not checked, and may lack its scheme.
std::string SettingWithoutSecrets(const Config::Entry& entry) {
  const std::string_view key = entry.setting->key;
  const std::string& text = entry.value.text;
  const bool is_url = text.find("://") != std::string::npos || key.ends_with("url") ||
                      key.ends_with(".endpoint") || key.ends_with(".sources");
  return is_url ? UrlWithoutSecrets(text) : text;
}

}  // namespace

ProcessReport MakeProcessReport(const Config& config, AdminView& view) {
  ProcessReport report;
  report.commit = view.commit;
  if (utsname name{}; ::uname(&name) == 0)
    report.system = std::string(name.sysname) + " " + name.release + " " + name.machine;
  for (const Config::Entry& entry : config.entries())
    report.settings.push_back(
        {std::string(entry.setting->key), SettingWithoutSecrets(entry), entry.source});
  report.metrics_page = [source = std::make_shared<MetricsSource>(view)] {
    return RenderMetrics(source->Collect());
  };
  return report;
}

}  // namespace varve::server
