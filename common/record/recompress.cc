#include "common/record/recompress.h"

#include <lz4frame.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <memory>
#include <string_view>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/record/compression_xerial.h"
#include "common/record/record_batch_layout.h"

namespace varve {
namespace {

// Appends what a Decompressor yields to `out`, in another codec.
class Recompressor {
 public:
  Recompressor(Decompressor& records, size_t max_bytes, std::string& out)
      : records_(records), max_bytes_(max_bytes), out_(out) {}

  absl::Status Run(Codec codec, int level, size_t records_bytes) {
    const bool by_default = level == kDefaultCompressionLevel;
    if (codec == Codec::kGzip)
      return Gzip(by_default ? Z_DEFAULT_COMPRESSION : std::clamp(level, 0, 9));
    if (codec == Codec::kLz4) return Lz4(std::clamp(level, 0, LZ4F_compressionLevel_max()));
    if (codec == Codec::kZstd)
      return Zstd(by_default ? ZSTD_CLEVEL_DEFAULT : std::min(level, kMaxZstdLevel), records_bytes);
    if (codec == Codec::kSnappy) return Snappy();
    return ForEachBlock([this](std::string_view block) {
      out_ += block;
      return true;
    });
  }

 private:
  static constexpr size_t kBlockBytes = 64 * limits::kKiB;

  static absl::Status LibraryFailure() {
    return MakeError(Reason::INTERNAL, "the compression library failed");
  }

  // The last block, and no other, is empty. `write` returns false if its library fails.
  absl::Status ForEachBlock(absl::FunctionRef<bool(std::string_view)> write) {
    const auto block = std::make_unique_for_overwrite<char[]>(kBlockBytes);
    for (;;) {
      VARVE_ASSIGN_OR_RETURN(const size_t bytes, records_.Next(block.get(), kBlockBytes));
      if (!write({block.get(), bytes})) return LibraryFailure();
      if (out_.size() > max_bytes_)
        return MakeError(Reason::BATCH_TOO_LARGE, "the batch has more than ", max_bytes_, " bytes");
      if (bytes == 0) return absl::OkStatus();
    }
  }

  absl::Status Gzip(int level) {
    constexpr int kWindowWithGzipFraming = 15 + 16;
    z_stream stream{};
    if (deflateInit2(&stream, level, Z_DEFLATED, kWindowWithGzipFraming, /*memLevel=*/8,
                     Z_DEFAULT_STRATEGY) != Z_OK)
      return LibraryFailure();
    const absl::Cleanup end = [&stream] { deflateEnd(&stream); };
    std::string buffer(kBlockBytes, '\0');
    return ForEachBlock([&](std::string_view block) {
      stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(block.data()));
      stream.avail_in = static_cast<uInt>(block.size());
      do {
        stream.next_out = reinterpret_cast<Bytef*>(buffer.data());
        stream.avail_out = static_cast<uInt>(buffer.size());
        if (deflate(&stream, block.empty() ? Z_FINISH : Z_NO_FLUSH) == Z_STREAM_ERROR) return false;
        out_.append(buffer, 0, buffer.size() - stream.avail_out);
      } while (stream.avail_out == 0);
      return true;
    });
  }

  // The blocks of the xerial framing are independent of each other.
  absl::Status Snappy() {
    out_ += kXerialHeader;
    return ForEachBlock([this](std::string_view block) {
      const absl::StatusOr<std::string> framed = Compress(Codec::kSnappy, block);
      if (framed.ok()) out_.append(*framed, kXerialHeader.size());
      return framed.ok();
    });
  }

  absl::Status Lz4(int level) {
    LZ4F_preferences_t preferences{};
    preferences.frameInfo.blockSizeID = LZ4F_max64KB;
    preferences.frameInfo.blockMode = LZ4F_blockIndependent;  // Java clients read no other mode.
    preferences.compressionLevel = level;
    LZ4F_cctx* context = nullptr;
    if (LZ4F_isError(LZ4F_createCompressionContext(&context, LZ4F_VERSION)) != 0)
      return LibraryFailure();
    const absl::Cleanup end = [context] { LZ4F_freeCompressionContext(context); };
    std::string buffer(LZ4F_compressBound(kBlockBytes, &preferences), '\0');
    const auto keep = [&](size_t written) {
      if (LZ4F_isError(written) != 0) return false;
      out_.append(buffer, 0, written);
      return true;
    };
    if (!keep(LZ4F_compressBegin(context, buffer.data(), buffer.size(), &preferences)))
      return LibraryFailure();
    return ForEachBlock([&](std::string_view block) {
      if (block.empty())
        return keep(LZ4F_compressEnd(context, buffer.data(), buffer.size(), nullptr));
      return keep(LZ4F_compressUpdate(context, buffer.data(), buffer.size(), block.data(),
                                      block.size(), nullptr));
    });
  }

  // The size keeps the library's tables small, and lets readers allocate their buffer at once.
  absl::Status Zstd(int level, size_t records_bytes) {
    ZSTD_CCtx* const context = ZSTD_createCCtx();
    const absl::Cleanup end = [context] { ZSTD_freeCCtx(context); };
    if (context == nullptr ||
        ZSTD_isError(ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, level)) != 0 ||
        ZSTD_isError(ZSTD_CCtx_setPledgedSrcSize(context, records_bytes)) != 0)
      return LibraryFailure();
    std::string buffer(kBlockBytes, '\0');
    return ForEachBlock([&](std::string_view block) {
      ZSTD_inBuffer input{block.data(), block.size(), 0};
      for (;;) {
        ZSTD_outBuffer output{buffer.data(), buffer.size(), 0};
        const size_t unflushed = ZSTD_compressStream2(context, &output, &input,
                                                      block.empty() ? ZSTD_e_end : ZSTD_e_continue);
        if (ZSTD_isError(unflushed) != 0) return false;
        out_.append(buffer, 0, output.pos);
        if (block.empty() ? unflushed == 0 : input.pos == input.size) return true;
      }
    });
  }

  Decompressor& records_;
  const size_t max_bytes_;
  std::string& out_;
};

}  // namespace

absl::StatusOr<std::string> RecompressRecordBatch(const RecordBatchView& batch,
                                                  const BatchSummary& summary, Codec codec,
                                                  int level, size_t max_batch_bytes) {
  VARVE_ASSIGN_OR_RETURN(const auto records, MakeDecompressor(batch.codec(), batch.records(),
                                                              limits::kMaxDecompressedBatchBytes));
  std::string out(batch.bytes().substr(0, kBatchHeaderBytes));
  VARVE_RETURN_IF_ERROR(
      Recompressor(*records, max_batch_bytes, out).Run(codec, level, summary.decompressed_bytes));
  const int attributes = (batch.attributes() & ~batch_layout::kCodecBits) | static_cast<int>(codec);
  StoreBig(out.data() + batch_layout::kAttributesAt, static_cast<uint16_t>(attributes));
  SealBatch(&out);
  return out;
}

}  // namespace varve
