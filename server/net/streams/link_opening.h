// How the peer port tells a direct connection from a gRPC one, before it reads anything.
#ifndef VARVE_SERVER_NET_STREAMS_LINK_OPENING_H_
#define VARVE_SERVER_NET_STREAMS_LINK_OPENING_H_

#include <optional>
#include <string_view>

#include "server/net/streams/link_connection.h"

namespace varve::server {

// The ALPN list that a direct connection offers, in its wire form. It ends with h2, because
// release 0.7.0 compares it byte for byte.
std::string_view LinkProtocolList(LinkClass link_class);

// Whether `bytes`, the first of a connection, are enough for ClassifyLinkOpening.
bool IsWholeLinkOpening(std::string_view bytes);

struct LinkOpening {
  LinkClass link_class = LinkClass::kControl;
  bool tls = false;
};
// Nothing if the connection is not a direct one. This only chooses who serves the connection: both
// choices demand the same certificate and check the same handshake.
std::optional<LinkOpening> ClassifyLinkOpening(std::string_view bytes);
// The same for the bytes that wait on `socket`, which stay unread.
std::optional<LinkOpening> PeekLinkOpening(int socket);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_STREAMS_LINK_OPENING_H_
