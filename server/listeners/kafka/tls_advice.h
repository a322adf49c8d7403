// How a Kafka client that sent plaintext learns that the port requires TLS.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_TLS_ADVICE_H_
#define VARVE_SERVER_LISTENERS_KAFKA_TLS_ADVICE_H_

#include <string>
#include <string_view>

namespace varve::server::kafka {

// The protocol has no error code for this, and its first responses have no field for a message. So
// the advice takes the place of a name that clients print: a SASL mechanism, a topic with an
// error, or a broker's host. No response asks for a password or shows anything of the cluster.
//
// Removes the whole requests from `input` and appends their responses to `output`. Returns true
// when the connection must close.
bool AdviseTls(std::string_view* input, std::string* output);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_TLS_ADVICE_H_
