#include "server/listeners/peer/peer_channel.h"

#include <grpcpp/security/tls_credentials_options.h>

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/limits.h"
#include "common/env/posix_hosts_file.h"
#include "server/net/tls/certificate_store.h"
#include "server/net/tls/certificates.h"

namespace varve::server {
namespace {

namespace grpc_tls = grpc::experimental;

// gRPC has verified the chain by then. A certificate that the same CA gave to anything but the
// dialled broker must not receive replicas.
class BrokerVerifier final : public grpc_tls::ExternalCertificateVerifier {
 public:
  BrokerVerifier(std::string unit, std::string host)
      : unit_(std::move(unit)), host_(std::move(host)) {}

  bool Verify(grpc_tls::TlsCustomVerificationCheckRequest* request,
              std::function<void(grpc::Status)> /*later*/, grpc::Status* result) override {
    const grpc::string_ref pem = request->peer_cert();
    const auto parsed = ParseCertificates({pem.data(), pem.size()});
    const absl::Status status =
        parsed.ok() ? CheckBrokerCertificate(*parsed->front(), unit_, host_) : parsed.status();
    *result = status.ok() ? grpc::Status::OK
                          : grpc::Status(grpc::StatusCode::UNAUTHENTICATED,
                                         StrCat("the certificate ", MessageOf(status)));
    return true;
  }
  void Cancel(grpc_tls::TlsCustomVerificationCheckRequest* /*request*/) override {}

 private:
  const std::string unit_;
  const std::string host_;
};

std::shared_ptr<grpc::ChannelCredentials> PeerCredentials(const std::string& address,
                                                          const CertificateStore* tls) {
  if (DiallingCertificates(tls) == nullptr) return grpc::InsecureChannelCredentials();
  const std::shared_ptr<const TlsPem> pem = tls->Pem();
  grpc_tls::TlsChannelCredentialsOptions options;
  options.set_certificate_provider(std::make_shared<grpc_tls::StaticDataCertificateProvider>(
      pem->ca,
      std::vector<grpc_tls::IdentityKeyCertPair>{{pem->private_key, pem->certificate_chain}}));
  options.watch_root_certs();
  options.watch_identity_key_cert_pairs();
  options.set_certificate_verifier(grpc_tls::ExternalCertificateVerifier::Create<BrokerVerifier>(
      tls->options().broker_unit, ParseHostPort(address).value_or(HostPort{}).host));
  options.set_check_call_host(false);  // a channel has one host, which the verifier has checked
  return grpc_tls::TlsCredentials(options);
}

}  // namespace

const CertificateStore* DiallingCertificates(const CertificateStore* tls) {
  return tls != nullptr && tls->options().mode != TlsMode::kAllowed ? tls : nullptr;
}

std::shared_ptr<grpc::Channel> OpenPeerChannel(const std::string& address,
                                               const std::string& purpose,
                                               const PeerKeepalive& keepalive,
                                               const CertificateStore* tls) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetString("varve.purpose", purpose);
  arguments.SetInt(GRPC_ARG_ENABLE_CHANNELZ, 0);
  // Brokers reach each other directly, whatever the environment says of proxies.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  // gRPC's own retries would keep a copy of what was sent, and send it again.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, kFirstBackoff / kMillisecond);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, kLastBackoff / kMillisecond);
  // By default a channel resolves its name at most every 30 s.
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, kFirstBackoff / kMillisecond);
  if (IsInHostsFile(address))
    arguments.SetInt(GRPC_ARG_DNS_ARES_QUERY_TIMEOUT_MS, kListedNameLookupMs);
  for (const auto& [name, value] : keepalive.ForGrpc().Arguments()) arguments.SetInt(name, value);
  // Otherwise an idle channel would stay ready through a cut, and lose the first call after it.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  arguments.SetInt(GRPC_ARG_MAX_METADATA_SIZE, static_cast<int>(limits::kMaxMetadataBytes));
  // As much as the other side reads: an answer may be about every partition of a broker.
  arguments.SetMaxReceiveMessageSize(static_cast<int>(limits::kMaxPeerMessageBytes));
  return grpc::CreateCustomChannel(address, PeerCredentials(address, tls), arguments);
}

bool WasRefusedByHost(const grpc::Status& status) {
  return status.error_code() == grpc::StatusCode::UNAVAILABLE &&
         // check-allow(error-text): gRPC keeps no errno; without it a failover only takes longer
         status.error_message().find("Connection refused") != std::string::npos;
}

}  // namespace varve::server
