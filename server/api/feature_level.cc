#include "server/api/feature_level.h"

namespace varve::server {

const uint32_t kMaxFeatureLevel = kFeatureLevel13;

}  // namespace varve::server
