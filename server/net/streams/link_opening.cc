#include "server/net/streams/link_opening.h"

#include <sys/socket.h>

#include <array>
#include <string>

#include "server/net/acceptor.h"
#include "server/net/tls/handshake.h"

namespace varve::server {
namespace {

constexpr size_t kTlsRecordHeaderBytes = 5;

}  // namespace

std::string_view LinkProtocolList(LinkClass link_class) {
  return link_class == LinkClass::kBulk ? "\012varve-bulk\002h2" : "\015varve-control\002h2";
}

bool IsWholeLinkOpening(std::string_view bytes) {
  if (bytes.empty()) return false;
  if (bytes.front() == kLinkMagic) return bytes.size() >= 2;
  if (!BeginsWithTls(bytes)) return true;
  return bytes.size() >= kTlsRecordHeaderBytes &&
         bytes.size() >= kTlsRecordHeaderBytes + LoadBig<uint16_t>(bytes.data() + 3);
}

std::optional<LinkOpening> ClassifyLinkOpening(std::string_view bytes) {
  if (bytes.size() < 2) return std::nullopt;
  if (bytes.front() == kLinkMagic) {
    const bool bulk = bytes[1] == static_cast<char>(LinkFrameType::kOpenBulk) ||
                      bytes[1] == static_cast<char>(LinkFrameType::kOpenQueues);
    return LinkOpening{bulk ? LinkClass::kBulk : LinkClass::kControl, false};
  }
  if (!BeginsWithTls(bytes)) return std::nullopt;
  for (const LinkClass link_class : {LinkClass::kControl, LinkClass::kBulk}) {
    // A host name in the ClientHello may hold the same text, so the lengths of the ALPN extension
    // are matched too.
    const std::string_view list = LinkProtocolList(link_class);
    std::string extension = {
        0, 16, 0, static_cast<char>(list.size() + 2), 0, static_cast<char>(list.size())};
    extension.append(list);
    if (bytes.find(extension) != std::string_view::npos) return LinkOpening{link_class, true};
  }
  return std::nullopt;
}

std::optional<LinkOpening> PeekLinkOpening(int socket) {
  std::array<char, kMaxOpeningBytes> bytes;
  const ssize_t got = ::recv(socket, bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
  if (got <= 0) return std::nullopt;
  return ClassifyLinkOpening({bytes.data(), static_cast<size_t>(got)});
}

}  // namespace varve::server
