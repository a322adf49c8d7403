// The routes of features that varve lacks. Their lists are empty, and nothing can be added.
#include <vector>

#include "server/listeners/management/listing.h"

namespace varve::server::management {
namespace {

struct MissingFeature {
  std::string_view below;  // the paths of its objects
  std::string_view refusal;
};
constexpr MissingFeature kMissingFeatures[] = {
    {"parameters/**", "varve has no shovels, federation or other runtime parameters"},
    {"global-parameters/**", "varve has no global parameters"}};

// The paths of single objects match none of these.
constexpr std::string_view kEmptyLists[] = {"parameters",       "parameters/*",
                                            "parameters/*/*",   "global-parameters",
                                            "shovels",          "shovels/*",
                                            "federation-links", "federation-links/*",
                                            "feature-flags",    "deprecated-features/**",
                                            "extensions"};

HttpResult GetEmptyList(ApiCall& call) { return ListAnswer(call, std::vector<Json>()); }
HttpResult FindNothing(ApiCall& /*call*/) { return NotFoundAnswer(); }

HttpResult RefuseFeature(ApiCall& call) {
  const std::string_view path = std::string_view(call.request.target).substr(sizeof "/api");
  for (const MissingFeature& feature : kMissingFeatures)
    if (path.starts_with(feature.below.substr(0, feature.below.find('/'))))
      return MakeErrorText(Reason::UNSUPPORTED_FEATURE, feature.refusal);
  return NotFoundAnswer();
}

}  // namespace

std::span<const Route> UnavailableRoutes() {
  static const std::vector<Route> routes = [] {
    std::vector<Route> all;
    for (const std::string_view path : kEmptyLists) all.push_back({"GET", path, GetEmptyList});
    for (const MissingFeature& feature : kMissingFeatures) {
      all.push_back({"GET", feature.below, FindNothing});
      all.push_back({"PUT", feature.below, RefuseFeature});
      all.push_back({"DELETE", feature.below, FindNothing});
    }
    return all;
  }();
  return routes;
}

}  // namespace varve::server::management
