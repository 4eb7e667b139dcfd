// RocksDB's checksum on x86-64, chosen when the program starts. RocksDB itself chooses when it is compiled, so a program would either be
// slow or stop with SIGILL on old processors, and on the default processors of many virtual machines.
// cxx.sh compiles RocksDB's own code three times, each in a namespace of its own.
#include "util/crc32c.h"

namespace rocksdb {

#define VARIANT(name)                                \
  namespace name {                                   \
  std::string IsFastCrc32Supported();                \
  uint32_t Extend(uint32_t, const char*, size_t);    \
  uint32_t Crc32cCombine(uint32_t, uint32_t, size_t); \
  }
VARIANT(tables)
VARIANT(sse42)
VARIANT(pclmul)

namespace crc32c {

uint32_t Extend(uint32_t crc, const char* data, size_t length) {
  if (!__builtin_cpu_supports("sse4.2")) return tables::Extend(crc, data, length);
  return __builtin_cpu_supports("pclmul") ? pclmul::Extend(crc, data, length) : sse42::Extend(crc, data, length);
}

// RocksDB writes this into its log.
std::string IsFastCrc32Supported() {
  return __builtin_cpu_supports("sse4.2") ? sse42::IsFastCrc32Supported() : tables::IsFastCrc32Supported();
}

uint32_t Crc32cCombine(uint32_t first, uint32_t second, size_t length) { return tables::Crc32cCombine(first, second, length); }

}  // namespace crc32c
}  // namespace rocksdb
