// Replaces the line of RocksDB's util/crc32c.cc that chooses the checksum routine (scripts/rocksdb.sh). On x86-64
// RocksDB uses the processor's instruction only in a build that requires it; this build detects it at the start.
#if defined(__x86_64__)
__attribute__((target("sse4.2"))) static uint32_t ExtendSse42(uint32_t crc, const char* bytes, size_t left) {
  uint64_t wide = ~crc;
  for (; left >= 8; bytes += 8, left -= 8) wide = __builtin_ia32_crc32di(wide, DecodeFixed64(bytes));
  uint32_t sum = static_cast<uint32_t>(wide);
  for (; left > 0; bytes++, left--) sum = __builtin_ia32_crc32qi(sum, static_cast<unsigned char>(*bytes));
  return ~sum;
}

static Function ChooseAtStart() {
  __builtin_cpu_init();
  // The check value of CRC-32C, in two steps: a store must open on every machine.
  const bool is_usable = __builtin_cpu_supports("sse4.2") &&
                         ExtendSse42(ExtendSse42(0, "1", 1), "23456789", 8) == 0xe3069283;
  return is_usable ? ExtendSse42 : Choose_Extend();
}

static Function ChosenExtend = ChooseAtStart();
#else
static Function ChosenExtend = Choose_Extend();
#endif
