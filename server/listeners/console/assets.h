// The files of the console. The build generates their definition with console/build.py.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_ASSETS_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_ASSETS_H_

#include <span>
#include <string_view>

namespace varve::server {

struct ConsoleAsset {
  std::string_view path;  // "/console/app.js"
  std::string_view content_type;
  std::string_view content;
};

// Empty in a build with VARVE_CONSOLE off.
std::span<const ConsoleAsset> ConsoleAssets();

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_ASSETS_H_
