// The wire form of a subscription's data, which refers to large batches instead of copying them.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_SUBSCRIBE_ENCODING_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_SUBSCRIBE_ENCODING_H_

#include <grpcpp/support/byte_buffer.h>

#include <vector>

#include "common/log/entry.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

// A SubscribeReply whose data has the fields of `data`, and the entries' payloads as its batches.
grpc::ByteBuffer EncodeSubscribeData(const v1::SubscribeData& data,
                                     const std::vector<Entry>& entries);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_SUBSCRIBE_ENCODING_H_
