// AddPlainRecords: writes the plain records of a FetchReply in protobuf's wire format.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_PLAIN_RECORDS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_PLAIN_RECORDS_H_

#include "server/api/messages.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// Completes the result of ToProto(in, out). A message for each record would cost several
// allocations. So if there are records, this replaces the results by their serialised form, and
// `out` is then good only for being serialised.
void AddPlainRecords(const FetchReply& in, varve::v1::FetchReply* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_PLAIN_RECORDS_H_
