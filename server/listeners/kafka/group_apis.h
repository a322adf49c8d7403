// The parts of AddGroupApis.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_GROUP_APIS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_GROUP_APIS_H_

#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {

void AddGroupOffsetApis(ApiTable& table);  // group_offset_apis.cc
void AddGroupAdminApis(ApiTable& table);   // group_admin_apis.cc

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_GROUP_APIS_H_
