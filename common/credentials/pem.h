// Certificates and keys in PEM files, and the chains that the certificates form.
#ifndef VARVE_COMMON_CREDENTIALS_PEM_H_
#define VARVE_COMMON_CREDENTIALS_PEM_H_

#include <openssl/types.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace varve {

using Certificate = std::shared_ptr<X509>;
using PrivateKey = std::shared_ptr<EVP_PKEY>;

// Both fail with CONFIG_FILE_INVALID, whose text continues a sentence about the file: "holds no
// certificate in PEM format". Blocks of other kinds are skipped, so one file may hold both. The
// text may have any line ends and indentation.
absl::StatusOr<std::vector<Certificate>> ParseCertificates(std::string_view pem);
absl::StatusOr<PrivateKey> ParsePrivateKey(std::string_view pem);

std::string ToPem(const std::vector<Certificate>& certificates);
std::string ToPem(const PrivateKey& key);
// For gRPC, which accepts a CA without its root only if the PEM text marks it as trusted.
std::string ToTrustedPem(const std::vector<Certificate>& authorities);

bool IsSelfSigned(const Certificate& certificate);
// `first`, its issuer, that one's issuer, and so on, as far as `pool` has them. Of a CA that was
// renewed, it takes the valid certificate that lasts longest.
std::vector<Certificate> PathFrom(const Certificate& first, const std::vector<Certificate>& pool);
// What the holder of `key` sends in a handshake: the certificates of `own`, in order from the key's
// upwards, with the intermediates that only `authorities` has. Empty if none belongs to the key.
std::vector<Certificate> ChainToPresent(const PrivateKey& key, const std::vector<Certificate>& own,
                                        const std::vector<Certificate>& authorities);

// The reason of the oldest error in this thread's OpenSSL error queue, which it empties.
std::string TakeOpenSslError();

}  // namespace varve

#endif  // VARVE_COMMON_CREDENTIALS_PEM_H_
