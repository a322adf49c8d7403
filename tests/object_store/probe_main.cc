// Makes one call to an object store, with the settings and variables of a broker.
// Usage: object_store_probe put|get|list|delete KEY [--SETTING=VALUE ...]
// It prints the result, or the name of the fault and the error. A put stores 2 MiB of 'x'.
#include <array>
#include <future>
#include <iostream>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/object_storage/s3/open_object_store.h"

namespace varve::server {
namespace {

constexpr auto kFaultNames =
    std::to_array({"other", "unreachable", "throttled", "bucket", "credentials", "access", "region",
                   "clock", "certificate", "full", "refused", "frozen"});

absl::StatusOr<std::unique_ptr<ObjectStore>> Open(std::span<char*> flags) {
  std::vector<GivenValue> given;
  for (const char* flag : flags) given.push_back(ReadFlag(flag).value());
  VARVE_ASSIGN_OR_RETURN(const Config config, Config::Resolve({given}));
  ObjectStoreSettings settings = ObjectStoreSettingsOf(config);
  VARVE_CHECK(!settings.endpoint.empty() || !settings.environment["AWS_ENDPOINT_URL_S3"].empty(),
              "a test must name its own server");
  VARVE_CHECK(
      settings.environment["AWS_EC2_METADATA_DISABLED"] == "true" ||
          settings.environment["AWS_EC2_METADATA_SERVICE_ENDPOINT"].starts_with("http://127."),
      "a test must disable the metadata service or name its own");
  return OpenObjectStore(settings);
}

absl::Status Call(std::string_view call, const std::string& key, std::span<char*> flags) {
  std::promise<absl::Status> result;
  const auto reply = ThreadExecutor("reply");
  VARVE_ASSIGN_OR_RETURN(const auto store, Open(flags));
  const auto done = [&](const absl::Status& status) { result.set_value(status); };
  if (call == "put") {
    store->Put(key, BytesSource(SharedBytes::Take(std::string(2 << 20, 'x'))), *reply, done);
  } else if (call == "delete") {
    store->Delete(key, *reply, done);
  } else if (call == "get") {
    store->Get(key, {1, 3}, *reply, [&](const absl::StatusOr<ObjectPart>& part) {
      if (part.ok()) std::cout << part->bytes.view() << " of " << part->object_size;
      done(part.status());
    });
  } else {
    store->List({.prefix = key}, *reply, [&](const absl::StatusOr<ObjectPage>& page) {
      if (page.ok())
        for (const ObjectInfo& object : page->objects) std::cout << object.key << " ";
      done(page.status());
    });
  }
  return result.get_future().get();
}

}  // namespace
}  // namespace varve::server

int main(int argc, char** argv) {
  VARVE_CHECK(argc >= 3);
  const absl::Status status = varve::server::Call(argv[1], argv[2], {argv + 3, argv + argc});
  if (status.ok()) return 0;
  const auto fault = static_cast<size_t>(varve::StoreFaultOf(status));
  std::cout << (absl::IsNotFound(status) ? "missing" : varve::server::kFaultNames.at(fault)) << ": "
            << status.message();
  return 0;
}
