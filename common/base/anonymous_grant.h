// The advice that brokers and the command line give for keeping clients without a login running.
#ifndef VARVE_COMMON_BASE_ANONYMOUS_GRANT_H_
#define VARVE_COMMON_BASE_ANONYMOUS_GRANT_H_

#include <string_view>

namespace varve {

inline constexpr std::string_view kGrantToAnonymous =
    "varve acl allow ANONYMOUS --read --write --create --describe --describe-configs --cluster "
    "--topic '*' --group '*' --transactional-id '*' --queue '*' --exchange '*' --vhost '*' "
    "# Celery and Kafka Streams also need --delete";

}  // namespace varve

#endif  // VARVE_COMMON_BASE_ANONYMOUS_GRANT_H_
