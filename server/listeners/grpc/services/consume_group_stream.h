// ConsumeGroupStream: one bidirectional GroupService/ConsumeGroup call on a HostedConsumer.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_CONSUME_GROUP_STREAM_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_CONSUME_GROUP_STREAM_H_

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

// The result deletes itself. The call ends only when its consumer has finished, also if the client
// has gone, so the server's shutdown waits for the last commit.
RawService::Stream<grpc::ByteBuffer>* NewConsumeGroupStream(const DoorParts& parts,
                                                            grpc::CallbackServerContext* call);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_CONSUME_GROUP_STREAM_H_
