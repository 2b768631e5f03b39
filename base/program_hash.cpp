#include "base/program_hash.hpp"

#include <link.h>
#include <sys/auxv.h>

#include <cstring>
#include <fstream>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

namespace {

std::uint64_t hash_with_block(std::uint64_t sum, std::string_view block) {
  return sum * 31 + std::hash<std::string_view>{}(block);
}

// Returns an empty string if these ELF notes lack one.
std::string_view build_id_in(std::string_view notes, std::size_t alignment) {
  const auto aligned = [alignment](std::size_t size) {
    return (size + alignment - 1) / alignment * alignment;
  };
  for (std::size_t at = 0; at + sizeof(ElfW(Nhdr)) <= notes.size();) {
    ElfW(Nhdr) header{};
    std::memcpy(&header, notes.data() + at, sizeof header);
    const auto value_at = aligned(at + sizeof header + header.n_namesz);
    if (value_at > notes.size()) break;
    if (header.n_type == NT_GNU_BUILD_ID && notes.substr(at + sizeof header).starts_with("GNU"))
      return notes.substr(value_at, header.n_descsz);
    at = aligned(value_at + header.n_descsz);
  }
  return {};
}

std::uint64_t hash_of_object(const dl_phdr_info& object) {
  for (const auto& segment : std::span{object.dlpi_phdr, object.dlpi_phnum}) {
    if (segment.p_type != PT_NOTE) continue;
    // NOLINTNEXTLINE(performance-no-int-to-ptr)
    const auto* const notes = reinterpret_cast<const char*>(object.dlpi_addr + segment.p_vaddr);
    const auto id = build_id_in({notes, segment.p_memsz}, segment.p_align == 8 ? 8 : 4);
    if (!id.empty()) return hash_with_block(0, id);
  }
  return hash_of_file(*object.dlpi_name == '\0' ? "/proc/self/exe" : object.dlpi_name).value_or(0);
}

}  // namespace

std::optional<std::uint64_t> hash_of_file(const char* path) {
  constexpr std::streamsize block_size = 1 << 16;
  std::uint64_t sum = 0;
  std::string block(block_size, '\0');
  std::ifstream file{path, std::ios::binary};
  while (file.read(block.data(), block_size).gcount() != 0) sum = hash_with_block(sum, block);
  return file.eof() ? std::optional{sum} : std::nullopt;
}

std::uint64_t hash_of_loaded_code() {
  static const auto hash = [] {
    std::uint64_t sum = 0;
    const auto add = [](dl_phdr_info* object, std::size_t, void* to) {
      // The vDSO belongs to the kernel.
      if (object->dlpi_addr == 0 || object->dlpi_addr != ::getauxval(AT_SYSINFO_EHDR))
        *static_cast<std::uint64_t*>(to) += hash_of_object(*object);
      return 0;
    };
    ::dl_iterate_phdr(add, &sum);
    return sum;
  }();
  return hash;
}

}  // namespace posthorn
