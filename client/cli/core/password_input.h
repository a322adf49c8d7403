// The ways in which a password reaches the command line. None of them is an argument, which every
// user of the machine could see.
#ifndef VARVE_CLIENT_CLI_CORE_PASSWORD_INPUT_H_
#define VARVE_CLIENT_CLI_CORE_PASSWORD_INPUT_H_

#include <string>
#include <string_view>

#include "varve/status.h"

namespace varve::cli {

// The single line of `text`, without a byte order mark or line ends. Blanks count. Errors name
// `source` and never quote the text.
Result<std::string> PasswordIn(std::string_view text, const std::string& source);
// "-" is standard input; if that is a terminal, the password is not shown as it is typed.
Result<std::string> ReadPasswordFile(const std::string& path);
// Reads one line from the terminal on standard input, without showing it.
Result<std::string> PromptForPassword(const std::string& prompt);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_PASSWORD_INPUT_H_
