#include "server/listeners/kafka/api_table.h"

#include "common/base/check.h"

namespace varve::server::kafka {

void ApiTable::AddRow(Row row) {
  const ApiInfo& api = *row.api;
  VARVE_CHECK(api.min_version <= row.min_version && row.min_version <= row.max_version &&
                  row.max_version <= api.max_version,
              api.name, " is described for versions ", api.min_version, " to ", api.max_version);
  row.rights = FindApiRights(api.name);
  VARVE_CHECK(row.rights != nullptr, api.name, " has no row in the table of rights");
  const bool added = rows_.emplace(api.key, std::move(row)).second;
  VARVE_CHECK(added, api.name, " has two handlers");
}

const ApiTable& AllApis() {
  static const ApiTable* const kTable = [] {
    auto* table = new ApiTable;
    for (const auto add :
         {AddDiscoveryApis,    AddMetadataApis,    AddSaslApis,        AddProduceApi,
          AddFetchApi,         AddLogOffsetApis,   AddTransactionApis, AddTransactionAdminApis,
          AddGroupApis,        AddGroupOffsetApis, AddGroupAdminApis,  AddShareFetchApis,
          AddShareOffsetApis,  AddTopicAdminApis,  AddConfigApis,      AddReplicaAdminApis,
          AddClusterAdminApis, AddAclApis,         AddUserApis,        AddQuotaApis})
      add(*table);
    return table;
  }();
  return *kTable;
}

}  // namespace varve::server::kafka
