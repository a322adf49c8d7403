// Ownership of OpenSSL objects.
#ifndef VARVE_CLIENT_NET_OPENSSL_HANDLE_H_
#define VARVE_CLIENT_NET_OPENSSL_HANDLE_H_

#include <openssl/bio.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <memory>
#include <string_view>

namespace varve::client {

template <auto kFree>
struct OpensslFree {
  template <class T>
  void operator()(T* object) const {
    kFree(object);
  }
};
template <class T, auto kFree>
using OpensslHandle = std::unique_ptr<T, OpensslFree<kFree>>;

using BioHandle = OpensslHandle<BIO, BIO_free>;
using CertificateHandle = OpensslHandle<X509, X509_free>;
using KeyHandle = OpensslHandle<EVP_PKEY, EVP_PKEY_free>;

// `text` must outlive the result.
inline BioHandle BioOver(std::string_view text) {
  return BioHandle(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Without this callback, OpenSSL would ask on the terminal for the passphrase of an encrypted key.
inline int NoPassphrase(char*, int, int, void*) { return -1; }

// Null if there is none left, or if it is damaged.
inline CertificateHandle NextCertificate(BIO* pem) {
  return CertificateHandle(PEM_read_bio_X509(pem, nullptr, NoPassphrase, nullptr));
}
inline KeyHandle NextPrivateKey(BIO* pem) {
  return KeyHandle(PEM_read_bio_PrivateKey(pem, nullptr, NoPassphrase, nullptr));
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_NET_OPENSSL_HANDLE_H_
