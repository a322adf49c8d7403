// Relayed calls in the messages of peer.proto. docs/internals/relaying.md, "Frames".
#ifndef VARVE_SERVER_LISTENERS_PEER_RELAYED_CALL_CODEC_H_
#define VARVE_SERVER_LISTENERS_PEER_RELAYED_CALL_CODEC_H_

#include "server/api/peer_call_codec.h"

namespace varve::server {

PeerCallCodec& ProtoPeerCallCodec();

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_RELAYED_CALL_CODEC_H_
