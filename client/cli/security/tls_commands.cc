// varve tls init | add-broker | add-user
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <set>

#include "client/cli/core/columns.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/security/certificate_authority.h"
#include "client/cli/security/security_commands.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxAuthorityFileBytes = 1 << 20;

struct CertificateOptions {
  std::vector<std::string> names;
  std::string directory = "tls";
  std::string out;
  uint32_t days = kCertificateDays;
  bool dry_run = false;
};

// A certificate and its key, to be written to STEM.crt and STEM.key.
struct CertificateFiles {
  std::string kind;
  std::vector<std::string> names;
  std::string stem;
  IssuedCertificate issued;
};

std::string FileStem(const CertificateOptions& options, std::string name) {
  constexpr std::string_view kSafe =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@";
  for (char& c : name) {
    if (static_cast<unsigned char>(c) < 0x80 && kSafe.find(c) == std::string_view::npos) c = '_';
  }
  return std::filesystem::path(options.out.empty() ? options.directory : options.out) / name;
}

Status CheckFilesAreNew(const std::vector<CertificateFiles>& all) {
  std::set<std::string> stems;
  for (const CertificateFiles& files : all) {
    if (!stems.insert(files.stem).second)
      return UsageError("two certificates would be written to " + files.stem + ".crt",
                        "Give each a different first name.");
    for (const std::string& path : {files.stem + ".crt", files.stem + ".key"}) {
      struct stat existing {};
      if (::lstat(path.c_str(), &existing) != 0) continue;
      return RefusalError(
          "ALREADY_EXISTS", path + " exists already, so nothing was written",
          files.kind == "ca" ? "Use 'varve tls add-broker' with this CA, or choose another --dir."
                             : "To renew it, write the new files to another directory with --out.");
    }
  }
  return {};
}

// Writes all files or none.
Status WriteCertificates(const std::vector<CertificateFiles>& all) {
  Status status = CreatePrivateDirectory(std::filesystem::path(all.front().stem).parent_path());
  std::vector<std::string> written;
  const auto create = [&](const std::string& path, const std::string& text, unsigned mode) {
    if (status.ok()) status = CreateNewFile(path, text, mode);
    if (status.ok()) written.push_back(path);
  };
  for (const CertificateFiles& files : all) {
    create(files.stem + ".key", files.issued.key_pem, 0600);
    create(files.stem + ".crt", files.issued.certificate_pem, 0644);
  }
  if (!status.ok())
    for (const std::string& path : written) ::unlink(path.c_str());
  return status;
}

Row CertificateRow(const CertificateFiles& files) {
  return {{"kind", "KIND", files.kind},
          {"names", "NAMES", ListCell(files.names)},
          {"certificate", "CERTIFICATE", files.stem + ".crt"},
          {"key", "KEY", files.stem + ".key"},
          {"expires", "EXPIRES", DateCell(files.issued.expires_ms)}};
}

CommandEnd SaveAndShow(const GlobalOptions& global, const CertificateOptions& options,
                       const std::vector<CertificateFiles>& all) {
  if (Status status = CheckFilesAreNew(all); !status.ok()) return status;
  if (options.dry_run) {
    Note(global, "nothing was written; these files would be created");
  } else if (Status status = WriteCertificates(all); !status.ok()) {
    return status;
  }
  return PrintRows(global, all, CertificateRow);
}

Status IssueToBrokers(const CertificateAuthority& authority, const CertificateOptions& options,
                      std::vector<CertificateFiles>& all) {
  for (const std::string& broker : options.names) {
    const Result<std::vector<std::string>> hosts = ParseHosts(broker);
    if (!hosts.ok()) return hosts.status();
    for (const std::string& host : *hosts)
      if (Status status = CheckHostIsVerifiable(host); !status.ok()) return status;
    const Result<IssuedCertificate> issued = authority.IssueBroker(*hosts, options.days);
    if (!issued.ok()) return issued.status();
    all.push_back({"broker", *hosts, FileStem(options, hosts->front()), *issued});
  }
  return {};
}

Result<CertificateAuthority> LoadAuthority(const std::string& directory) {
  const Result<std::string> certificate =
      ReadSmallFile(directory + "/ca.crt", kMaxAuthorityFileBytes);
  const Result<std::string> key = ReadSmallFile(directory + "/ca.key", kMaxAuthorityFileBytes);
  if (!certificate.ok() || !key.ok()) {
    return LocalError(std::string((certificate.ok() ? key : certificate).status().message()), 0,
                      "Name the directory that 'varve tls init' made with --dir.");
  }
  Result<CertificateAuthority> authority = CertificateAuthority::FromPem(*certificate, *key);
  if (!authority.ok()) return InContext(directory, authority.status());
  return authority;
}

CommandEnd RunTlsInit(const GlobalOptions& global, const CertificateOptions& options) {
  const Result<CertificateAuthority> authority =
      CertificateAuthority::Create(std::max(kAuthorityDays, options.days));
  if (!authority.ok()) return authority.status();
  const Result<IssuedCertificate> own = authority->Own();
  if (!own.ok()) return own.status();
  std::vector<CertificateFiles> all;
  all.push_back({"ca", {}, FileStem(options, "ca"), *own});
  if (Status status = IssueToBrokers(*authority, options, all); !status.ok()) return status;
  CommandEnd end = SaveAndShow(global, options, all);
  if (end.error.ok() && !options.dry_run) {
    Note(global,
         "Give each broker its own two files as tls.cert and tls.key, and ca.crt as tls.ca.");
    Note(global, "Clients need only ca.crt. Keep ca.key off the brokers: it can admit anyone.");
  }
  return end;
}

CommandEnd RunTlsAddBroker(const GlobalOptions& global, const CertificateOptions& options) {
  const Result<CertificateAuthority> authority = LoadAuthority(options.directory);
  if (!authority.ok()) return authority.status();
  std::vector<CertificateFiles> all;
  if (Status status = IssueToBrokers(*authority, options, all); !status.ok()) return status;
  return SaveAndShow(global, options, all);
}

CommandEnd RunTlsAddUser(const GlobalOptions& global, const CertificateOptions& options) {
  const Result<CertificateAuthority> authority = LoadAuthority(options.directory);
  if (!authority.ok()) return authority.status();
  std::vector<CertificateFiles> all;
  for (const std::string& user : options.names) {
    if (user == "*" || user == "anonymous" || user.find(':') != std::string::npos ||
        EscapeText(user) != user)
      return UsageError(QuoteText(user) + " cannot be the name of a user",
                        "Choose one of 'varve user list'.");
    const Result<IssuedCertificate> issued = authority->IssueUser(user, options.days);
    if (!issued.ok()) return issued.status();
    all.push_back({"user", {user}, FileStem(options, "user-" + user), *issued});
  }
  return SaveAndShow(global, options, all);
}

}  // namespace

void AddTlsCommands(CLI::App& root, CommandContext& context) {
  CLI::App* tls = AddCommandGroup(root, "tls", "Make a CA and certificates for brokers and users");
  auto options = std::make_shared<CertificateOptions>();
  CLI::App* init = AddCommand(*tls, "init", "Make a CA and a certificate for each broker",
                              {"varve tls init db1.example.com db2.example.com db3.example.com",
                               "varve tls init localhost,127.0.0.1 --dir /tmp/tls"});
  CLI::App* broker =
      AddCommand(*tls, "add-broker", "Issue or renew broker certificates with the existing CA",
                 {"varve tls add-broker db4.example.com,10.0.0.4",
                  "varve tls add-broker db1.example.com --out renewed"});
  CLI::App* user = AddCommand(*tls, "add-user", "Issue client certificates with the existing CA",
                              {"varve tls add-user billing", "varve tls add-user alice --days 30"});
  for (CLI::App* command : {init, broker}) {
    AddStrings(*command, "HOSTS", options->names,
               "One argument for each broker: its host names and IP addresses, separated by commas")
        ->required();
  }
  AddStrings(*user, "NAME", options->names, "Names of the users")->required();
  for (CLI::App* command : {init, broker, user}) {
    AddValue(*command, "--dir", "DIR", options->directory, "Directory of the CA")
        ->capture_default_str();
    if (command != init)
      AddValue(*command, "--out", "DIR", options->out,
               "Directory for the new files; default: that of the CA");
    AddNumber(*command, "--days", options->days, "Days until the certificates expire")
        ->check(CLI::Range(1, 36500));
    command->add_flag("--dry-run", options->dry_run, "Show the files; write nothing");
    AddOutputOptions(*command, context.options, {"table", "json", "jsonl"});
  }
  SetLocalAction(*init, context, RunTlsInit, options);
  SetLocalAction(*broker, context, RunTlsAddBroker, options);
  SetLocalAction(*user, context, RunTlsAddUser, options);
}

}  // namespace varve::cli
