#include "server/object_storage/s3/open_object_store.h"

#include <unistd.h>

#include <utility>

#include "common/base/error.h"
#include "common/env/random.h"
#include "common/object_store/directory_store.h"
#include "server/object_storage/s3/s3_store.h"

namespace varve::server {
namespace {

constexpr int kStoreReaders = 8;
constexpr int kStoreWriters = 4;

absl::StatusOr<std::unique_ptr<BlockingStore>> OpenBlockingStore(
    const ObjectStoreSettings& settings) {
  if (settings.url.starts_with("s3://")) {
    VARVE_ASSIGN_OR_RETURN(const S3Options options, ResolveS3Options(settings, RealFileSystem()));
    return S3Store(std::make_unique<S3Client>(options, CurlHttpClient(options.ca), RealFileSystem(),
                                              RealClock()));
  }
  if (!settings.url.starts_with("file:///"))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "object_store.url must be s3://BUCKET/PREFIX, or file:///DIRECTORY with an "
                     "absolute path");
  if (settings.encryption != "default" || !settings.kms_key.empty())
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "object_store.encryption and object_store.kms_key need an s3:// store; varve "
                     "does not encrypt a directory");
  std::string root = settings.url.substr(std::string_view("file://").size());
  while (root.size() > 1 && root.ends_with('/')) root.pop_back();
  return DirectoryStore(RealFileSystem(), RealClock(), std::move(root), SystemRandom()->Next());
}

}  // namespace

ObjectStoreSettings ObjectStoreSettingsOf(const Config& config) {
  ObjectStoreSettings settings{.url = config.Text("object_store.url"),
                               .endpoint = config.Text("object_store.endpoint"),
                               .region = config.Text("object_store.region"),
                               .addressing = config.Text("object_store.addressing"),
                               .ca = config.Text("object_store.ca"),
                               .credentials_file = config.Text("object_store.credentials_file"),
                               .encryption = config.Text("object_store.encryption"),
                               .kms_key = config.Text("object_store.kms_key"),
                               .timeout = config.Number("object_store.timeout")};
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const size_t equals = text.find('=');
    if (equals != std::string_view::npos && (text.starts_with("AWS_") || text.starts_with("HOME=")))
      settings.environment.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return settings;
}

absl::StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(const ObjectStoreSettings& settings) {
  VARVE_ASSIGN_OR_RETURN(std::unique_ptr<BlockingStore> store, OpenBlockingStore(settings));
  StoreExecutors executors;
  for (int i = 0; i < kStoreReaders; ++i) executors.readers.push_back(ThreadExecutor("store-read"));
  for (int i = 0; i < kStoreWriters; ++i)
    executors.writers.push_back(ThreadExecutor("store-write"));
  return PooledObjectStore(std::move(store), std::move(executors));
}

}  // namespace varve::server
