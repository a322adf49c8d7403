#include "client/cli/core/record_source.h"

#include <algorithm>
#include <utility>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "common/base/text_file.h"

namespace varve::cli {
namespace {

constexpr size_t kReadBytes = 256 * 1024;
constexpr size_t kPrefixBytes = 4;
constexpr std::string_view kChunksName = "whole-file-chunks:";

Status TooLong(uint64_t position) {
  return UsageError("the record at byte " + std::to_string(position) +
                        " of the input is longer than " + HumanSize(kMaxSourceRecordBytes),
                    "Check that --records matches the format of the input.");
}

// Whether NUL bytes alternate with printable ASCII, beginning at index `first_nul`.
bool IsWideAscii(std::string_view line, size_t first_nul) {
  for (size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    const bool printable = (c >= ' ' && c <= '~') || c == '\t' || c == '\r';
    if (i % 2 == first_nul ? c != '\0' : !printable) return false;
  }
  return line.size() >= 6;
}

Status CheckEncoding(std::string_view first_line) {
  using std::string_view_literals::operator""sv;
  const std::string raw = ", or send its bytes unchanged with --records raw-lines.";
  if (first_line.starts_with("\x1f\x8b\x08"))
    return UsageError("the input is compressed with gzip", "Decompress it with zcat" + raw);
  std::string encoding;
  if (first_line.starts_with("\xff\xfe\0\0"sv) || first_line.starts_with("\0\0\xfe\xff"sv)) {
    encoding = "UTF-32";
  } else if (first_line.starts_with("\xff\xfe") || first_line.starts_with("\xfe\xff")) {
    encoding = "UTF-16";
  } else if (IsWideAscii(first_line, 0) || IsWideAscii(first_line, 1)) {
    encoding = first_line.front() == '\0' ? "UTF-16BE" : "UTF-16LE";
  }
  if (encoding.empty()) return Status();
  return UsageError("the input is " + encoding + " text",
                    "Convert it with 'iconv -f " + encoding + " -t UTF-8'" + raw);
}

}  // namespace

Result<RecordCut> ParseRecordCut(std::string_view text) {
  if (text == "lines") return RecordCut{.kind = RecordCut::Kind::kLines};
  if (text == "raw-lines") return RecordCut{.kind = RecordCut::Kind::kRawLines};
  if (text == "jsonl") return RecordCut{.kind = RecordCut::Kind::kJsonLines};
  if (text == "length-prefixed") return RecordCut{.kind = RecordCut::Kind::kLengthPrefixed};
  if (text.starts_with(kChunksName)) {
    const Result<uint64_t> size = ParseSize(text.substr(kChunksName.size()));
    if (!size.ok()) return size.status();
    if (*size == 0 || *size > kMaxSourceRecordBytes)
      return UsageError(
          "the chunk size must be between 1 byte and " + HumanSize(kMaxSourceRecordBytes),
          "Choose a size in that range.");
    return RecordCut{.kind = RecordCut::Kind::kChunks, .chunk_bytes = static_cast<size_t>(*size)};
  }
  return UsageError("\"" + std::string(text) + "\" is not an input format",
                    "Write lines, raw-lines, jsonl, length-prefixed or whole-file-chunks:SIZE.");
}

std::string InputUnit(bool from_arguments, std::string_view format) {
  if (from_arguments) return "value";
  const Result<RecordCut> cut = ParseRecordCut(format);
  const bool binary = cut.ok() && (cut->kind == RecordCut::Kind::kLengthPrefixed ||
                                   cut->kind == RecordCut::Kind::kChunks);
  return binary ? "record" : "line";
}

RecordSource::RecordSource(RecordCut cut, ByteReader read) : cut_(cut), read_(std::move(read)) {}

Result<std::optional<std::string_view>> RecordSource::Next() {
  switch (cut_.kind) {
    case RecordCut::Kind::kLines:
    case RecordCut::Kind::kJsonLines:
      return NextTextLine();
    case RecordCut::Kind::kRawLines:
      return NextLine();
    case RecordCut::Kind::kLengthPrefixed:
      return NextPrefixed();
    case RecordCut::Kind::kChunks:
      break;
  }
  if (Status status = Want(cut_.chunk_bytes); !status.ok()) return status;
  if (available() == 0) return std::optional<std::string_view>();
  return std::optional(Take(std::min(cut_.chunk_bytes, available()), 0));
}

Status RecordSource::Want(size_t wanted) {
  if (begin_ > 0 && available() < wanted) {
    buffer_.erase(0, begin_);
    begin_ = 0;
  }
  while (available() < wanted && !ended_) {
    const size_t before = buffer_.size();
    buffer_.resize(before + kReadBytes);
    const Result<size_t> got = read_(buffer_.data() + before, kReadBytes);
    buffer_.resize(before + (got.ok() ? *got : 0));
    if (!got.ok()) return got.status();
    ended_ = *got == 0;
  }
  return Status();
}

Result<std::optional<std::string_view>> RecordSource::NextLine() {
  size_t looked = 0;
  while (true) {
    const size_t end = buffer_.find(line_end_, begin_ + looked);
    if (end != std::string::npos) {
      ++line_;
      return std::optional(Take(end - begin_, 1));
    }
    looked = available();
    if (looked > kMaxSourceRecordBytes) return TooLong(position_);
    if (ended_) break;
    if (Status status = Want(looked + 1); !status.ok()) return status;
  }
  if (looked == 0) return std::optional<std::string_view>();
  // Text without a single LF may have CR line ends.
  if (cut_.kind != RecordCut::Kind::kRawLines && position_ == 0 && line_end_ == '\n') {
    line_end_ = '\r';
    return NextLine();
  }
  ++line_;
  return std::optional(Take(looked, 0));
}

Result<std::optional<std::string_view>> RecordSource::NextTextLine() {
  Result<std::optional<std::string_view>> next = NextLine();
  if (!next.ok() || !next->has_value()) return next;
  std::string_view text = **next;
  if (line_ == 1) {
    if (Status status = CheckEncoding(text); !status.ok()) return status;
  }
  // On any line, because files are often concatenated.
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  if (text.empty() && position_ == kByteOrderMark.size() && line_ == 1)
    return std::optional<std::string_view>();  // an empty file
  while (text.ends_with('\r')) text.remove_suffix(1);
  return std::optional(text);
}

Result<std::optional<std::string_view>> RecordSource::NextPrefixed() {
  if (Status status = Want(kPrefixBytes); !status.ok()) return status;
  if (available() == 0) return std::optional<std::string_view>();
  size_t length = 0;
  for (size_t i = 0; i < kPrefixBytes && i < available(); ++i)
    length = length << 8 | static_cast<unsigned char>(buffer_[begin_ + i]);
  const bool whole_prefix = available() >= kPrefixBytes;
  if (whole_prefix && length > kMaxSourceRecordBytes) return TooLong(position_);
  if (whole_prefix) {
    if (Status status = Want(kPrefixBytes + length); !status.ok()) return status;
  }
  if (!whole_prefix || available() < kPrefixBytes + length)
    return UsageError("the input ends within the record at its byte " + std::to_string(position_),
                      "Check that --records matches the format of the input.");
  Take(kPrefixBytes, 0);
  return std::optional(Take(length, 0));
}

std::string_view RecordSource::Take(size_t bytes, size_t skip_after) {
  const std::string_view taken(buffer_.data() + begin_, bytes);
  begin_ += bytes + skip_after;
  position_ += bytes + skip_after;
  return taken;
}

KeyedValue SplitKey(std::string_view line, std::string_view separator) {
  const size_t at = line.find(separator);
  if (separator.empty() || at == std::string_view::npos) return {std::nullopt, line};
  return {line.substr(0, at), line.substr(at + separator.size())};
}

}  // namespace varve::cli
