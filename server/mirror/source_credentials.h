// SourceCredentials: reads the credentials files of mirrors, and gets the tokens that they ask for.
#ifndef VARVE_SERVER_MIRROR_SOURCE_CREDENTIALS_H_
#define VARVE_SERVER_MIRROR_SOURCE_CREDENTIALS_H_

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "common/env/file_system.h"
#include "common/http/http_client.h"
#include "server/mirror/source_login.h"

namespace varve::server::mirror {

// It keeps one token for each file, in memory. Its calls block, so confine it to a thread of its
// own. The references must outlive it.
class SourceCredentials {
 public:
  using HttpClientMaker = std::function<std::unique_ptr<HttpClient>(std::string ca_file)>;
  // Takes a property that another kind of login would use, once for each content of a file.
  using UnusedHandler = std::function<void(const std::string& name, const std::string& key)>;
  SourceCredentials(FileSystem& files, const Clock& clock, std::string directory,
                    HttpClientMaker make_http, UnusedHandler on_unused);

  // Reads `name`.properties anew. Clients see the errors, so they quote nothing from the file but
  // the names of properties, paths and the token's URL.
  absl::StatusOr<SourceLogin> Load(const std::string& name);

 private:
  struct Token {
    std::string file_text;  // Another text needs another token.
    absl::StatusOr<std::string> value = absl::StatusOr<std::string>();
    std::shared_ptr<std::atomic<bool>> refused = std::make_shared<std::atomic<bool>>(false);
    MonoTime asked = {};
    MonoTime renew_at = {};
    MonoTime expires = {};
  };

  absl::StatusOr<SourceLogin> Read(const std::string& name);
  void RenewIfDue(const HttpClientRequest& request, const std::string& ca_file, Token& token);

  FileSystem& files_;
  const Clock& clock_;
  const std::string directory_;
  const HttpClientMaker make_http_;
  const UnusedHandler on_unused_;
  std::map<std::string, Token> tokens_;  // by the file's name
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_CREDENTIALS_H_
