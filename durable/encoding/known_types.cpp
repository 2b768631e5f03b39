#include "durable/encoding/known_types.hpp"

#include <charconv>
#include <map>
#include <mutex>

namespace posthorn {

namespace {

struct type_table {
  std::mutex mutex;
  std::map<std::uint64_t, capnp::StructSchema> all, signals;
};

// Never destroyed: a node in a static variable may still run while the program exits.
type_table& program_types() {
  static auto* const table = new type_table;
  return *table;
}

}  // namespace

bool register_type(capnp::StructSchema schema, bool is_signal) {
  auto& table = program_types();
  const std::lock_guard guard{table.mutex};
  table.all.emplace(schema.getProto().getId(), schema);
  if (is_signal) table.signals.emplace(schema.getProto().getId(), schema);
  return true;
}

std::optional<capnp::StructSchema> find_type(std::uint64_t id) {
  auto& table = program_types();
  const std::lock_guard guard{table.mutex};
  const auto found = table.all.find(id);
  return found == table.all.end() ? std::nullopt : std::optional{found->second};
}

std::vector<capnp::StructSchema> signal_types() {
  auto& table = program_types();
  const std::lock_guard guard{table.mutex};
  std::vector<capnp::StructSchema> out;
  for (const auto& [id, schema] : table.signals) out.push_back(schema);
  return out;
}

std::string struct_name(capnp::StructSchema schema) {
  const std::string_view display = schema.getProto().getDisplayName().cStr();
  return std::string{display.substr(display.find_last_of(":.") + 1)};
}

std::string type_text(std::uint64_t id) {
  std::string out = "0x0000000000000000";
  for (auto digit = out.rbegin(); id != 0; id >>= 4U) *digit++ = "0123456789abcdef"[id & 15U];
  return out;
}

std::string readable_type(std::string_view type) {
  std::uint64_t id = 0;
  if (type.starts_with("0x")) std::from_chars(type.data() + 2, type.data() + type.size(), id, 16);
  const auto schema = type == type_text(id) ? find_type(id) : std::nullopt;
  return schema ? struct_name(*schema) : std::string{type};
}

}  // namespace posthorn
