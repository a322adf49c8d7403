// ApiTable: the APIs that the listener serves, with their versions and handlers.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_API_TABLE_H_
#define VARVE_SERVER_LISTENERS_KAFKA_API_TABLE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// A feature that ApiVersions publishes, such as transaction.version.
struct Feature {
  std::string name;
  int16_t level = 0;  // A later release must never lower it.
};

// ApiVersions advertises exactly what is added here. Thread-safe once it is filled.
class ApiTable {
 public:
  // A decoded request, bound to its handler.
  using Start = absl::AnyInvocable<void(const CallPtr&)>;
  struct Row {
    const ApiInfo* api = nullptr;
    int16_t min_version = 0;
    int16_t max_version = 0;
    // The result may be invoked only if the decoder's status is OK.
    std::function<Start(Decoder&)> decode;
    const ApiRights* rights = nullptr;
  };

  // `handler` is called as handler(const CallPtr&, Request).
  template <class Request, class Handler>
  void Add(int16_t min_version, int16_t max_version, Handler handler) {
    AddRow({&Request::kApi, min_version, max_version, [handler](Decoder& decoder) -> Start {
              Request request;
              Visit(decoder, request);
              return [handler, request = std::move(request)](const CallPtr& call) mutable {
                handler(call, std::move(request));
              };
            }});
  }
  void AddFeature(Feature feature) { features_.push_back(std::move(feature)); }

  [[nodiscard]] const std::map<int16_t, Row>& rows() const { return rows_; }
  [[nodiscard]] const std::vector<Feature>& features() const { return features_; }

 private:
  void AddRow(Row row);

  std::map<int16_t, Row> rows_;
  std::vector<Feature> features_;
};

// Each area registers its handlers in the file of its name, such as discovery_apis.cc.
void AddDiscoveryApis(ApiTable& table);
void AddMetadataApis(ApiTable& table);
void AddSaslApis(ApiTable& table);
void AddProduceApi(ApiTable& table);
void AddFetchApi(ApiTable& table);
void AddLogOffsetApis(ApiTable& table);
void AddTransactionApis(ApiTable& table);
void AddTransactionAdminApis(ApiTable& table);
void AddGroupApis(ApiTable& table);
void AddGroupOffsetApis(ApiTable& table);
void AddGroupAdminApis(ApiTable& table);
void AddShareFetchApis(ApiTable& table);
void AddShareOffsetApis(ApiTable& table);
void AddTopicAdminApis(ApiTable& table);
void AddConfigApis(ApiTable& table);
void AddReplicaAdminApis(ApiTable& table);
void AddClusterAdminApis(ApiTable& table);
void AddAclApis(ApiTable& table);
void AddUserApis(ApiTable& table);
void AddQuotaApis(ApiTable& table);

// The table with all areas. It is never destroyed.
const ApiTable& AllApis();

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_API_TABLE_H_
