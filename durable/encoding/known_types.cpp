#include "durable/encoding/known_types.hpp"

#include "access/service_schemas.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <mutex>

namespace posthorn {

namespace {

using types_of_nodes = std::map<const void*, std::vector<std::shared_ptr<const service_schemas>>>;

struct type_table {
  std::mutex mutex;
  std::map<std::uint64_t, capnp::StructSchema> all, signals;
  std::shared_ptr<const types_of_nodes> of_services = std::make_shared<types_of_nodes>();
};

// Never destroyed: a node in a static variable may still run while the program exits.
type_table& program_types() {
  static auto* const table = new type_table;
  return *table;
}

// A schema does not own its memory. So each thread keeps the last versions in which it has found one, and a deploy cannot
// free a schema that is in use.
void keep_for_thread(const std::shared_ptr<const types_of_nodes>& version) {
  thread_local std::array<std::shared_ptr<const types_of_nodes>, 4> kept;
  if (kept.back() == version) return;
  std::shift_left(kept.begin(), kept.end(), 1);
  kept.back() = version;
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
  if (const auto found = table.all.find(id); found != table.all.end()) return found->second;
  for (const auto& [node, releases] : *table.of_services) {
    for (const auto& schemas : releases) {
      const auto found = schemas->structs().find(id);
      if (found == schemas->structs().end()) continue;
      keep_for_thread(table.of_services);
      return found->second;
    }
  }
  return std::nullopt;
}

std::vector<capnp::StructSchema> registered_types() {
  auto& table = program_types();
  const std::lock_guard guard{table.mutex};
  std::vector<capnp::StructSchema> out;
  for (const auto& [id, schema] : table.all) out.push_back(schema);
  return out;
}

void set_service_types(const void* node, std::vector<std::shared_ptr<const service_schemas>> schemas) {
  auto& table = program_types();
  const std::lock_guard guard{table.mutex};
  auto next = std::make_shared<types_of_nodes>(*table.of_services);
  next->erase(node);
  if (!schemas.empty()) next->emplace(node, std::move(schemas));
  table.of_services = std::move(next);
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

std::string type_text(std::uint64_t id) { return schema_id_text(id); }

std::string readable_type(std::string_view type) {
  const auto id = parse_schema_id(type);
  const auto schema = id ? find_type(*id) : std::nullopt;
  return schema ? struct_name(*schema) : std::string{type};
}

}  // namespace posthorn
