#include "access/definitions/topology_definitions.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/definitions/unread_definitions.hpp"
#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "mailbox/routing/topic_arguments.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <set>
#include <span>
#include <utility>

namespace posthorn {

namespace {

namespace json = boost::json;

constexpr std::size_t name_size_max = 255;

// --- arguments ---------------------------------------------------------------------------------------------

// Nothing: it cannot be said in a field table.
std::optional<field_value> field_of(const json::value& value) {
  switch (value.kind()) {
    case json::kind::null: return field_value::nothing();
    case json::kind::bool_: return field_value::of_bool(value.get_bool());
    case json::kind::int64: return field_value::of_long(value.get_int64());
    case json::kind::uint64: return std::nullopt;
    case json::kind::double_: return field_value::of_double(value.get_double());
    case json::kind::string: return field_value::of_string(std::string_view{value.get_string()});
    case json::kind::array: {
      field_array list;
      for (const auto& element : value.get_array()) {
        auto field = field_of(element);
        if (!field) return std::nullopt;
        list.push_back(std::move(*field));
      }
      return field_value::of_array(std::move(list));
    }
    case json::kind::object: {
      auto table = table_of(value.get_object());
      if (!table) return std::nullopt;
      return field_value::of_table(std::move(*table));
    }
  }
  return std::nullopt;
}

json::value json_of(const field_value& value) {
  if (const auto number = as_integer(value)) return *number;
  if (const auto flag = as_bool(value)) return *flag;
  if (const auto text = as_string(value)) return json_of_text(*text);
  if (const auto* number = std::get_if<std::int64_t>(&value.value)) return *number;
  if (const auto* number = std::get_if<double>(&value.value)) return *number;
  if (const auto* number = std::get_if<float>(&value.value)) return double{*number};
  if (const auto* table = as_table(value)) return to_json(*table);
  if (const auto* elements = as_array(value)) {
    json::array list;
    for (const auto& element : *elements) list.push_back(json_of(element));
    return list;
  }
  if (std::holds_alternative<std::monostate>(value.value)) return nullptr;
  return json_of_text(to_string(value));
}

// --- what JSON cannot say -----------------------------------------------------------------------------------

constexpr std::string_view octets_key = "posthorn_octets";

bool is_said_by_json(const field_table& table);
bool is_said_by_json(const field_value& value) {
  if (as_integer(value) || as_bool(value)) return true;
  if (value.type == 'S') return is_utf8(*as_string(value));
  if (const auto* number = std::get_if<double>(&value.value)) return std::isfinite(*number);
  if (const auto* table = as_table(value)) return is_said_by_json(*table);
  if (const auto* list = as_array(value)) {
    return std::all_of(list->begin(), list->end(),
                       [](const field_value& each) { return is_said_by_json(each); });
  }
  return std::holds_alternative<std::monostate>(value.value);
}
bool is_said_by_json(const field_table& table) {
  std::set<std::string_view> names;
  return std::all_of(table.begin(), table.end(), [&](const field_table::entry& each) {
    return names.insert(each.first).second && is_utf8(each.first) && is_said_by_json(each.second);
  });
}

// An entry for an export.
class written_entry {
public:
  explicit written_entry(json::string vhost) { fields_.emplace("vhost", std::move(vhost)); }

  written_entry& add(json::string_view name, std::string_view octets) {
    fields_.emplace(name, json_of_text(octets));
    if (!is_utf8(octets)) octets_.emplace(name, json_of_text(base64_of(octets)));
    return *this;
  }
  written_entry& add(json::string_view name, bool value) {
    fields_.emplace(name, value);
    return *this;
  }
  written_entry& add_arguments(std::string_view encoded) {
    const auto table = decode_table(std::as_bytes(std::span{encoded}));
    fields_.emplace("arguments", table ? to_json(*table) : json::object{});
    if (table && !is_said_by_json(*table)) octets_.emplace("arguments", json_of_text(base64_of(encoded)));
    return *this;
  }
  json::object done() {
    if (!octets_.empty()) fields_.emplace(octets_key, std::move(octets_));
    return std::move(fields_);
  }

private:
  json::object fields_, octets_;
};

// --- reading -----------------------------------------------------------------------------------------------

// Some tools know no values but texts. These arguments are read as numbers all the same.
constexpr std::array numeric_arguments = {"x-message-ttl",
                                          "x-expires",
                                          "x-max-length",
                                          "x-max-length-bytes",
                                          "x-max-priority",
                                          "x-delivery-limit",
                                          "x-consumer-timeout",
                                          "x-queue-version",
                                          "x-max-in-memory-length",
                                          "x-max-in-memory-bytes",
                                          "x-stream-max-segment-size-bytes",
                                          "x-quorum-initial-group-size"};

// Older brokers had these arguments. Today they are refused, although they would do nothing.
constexpr std::array idle_arguments = {"x-queue-master-locator", "x-queue-mode",
                                       "x-queue-version",        "x-ha-policy",
                                       "x-max-in-memory-length", "x-max-in-memory-bytes"};

std::string encoded(const field_table& arguments) {
  if (arguments.empty()) return {};
  std::string out;
  encode_table(arguments, out);
  return out.substr(4);  // behind its length
}

class topology_reader {
public:
  explicit topology_reader(std::optional<std::string_view> vhost) : vhost_{vhost} {}

  imported_topology run(const definitions& all) {
    using step = result<void> (topology_reader::*)(const definitions_entry&);
    struct list {
      std::string_view name;
      const json::array& entries;
      step read;
      std::vector<std::string> fields;
    };
    for (const auto& [name, entries, read, known] :
         {list{"exchanges",
               all.exchanges,
               &topology_reader::on_exchange,
               {"name", "vhost", "type", "durable", "auto_delete", "internal", "arguments"}},
          list{"queues",
               all.queues,
               &topology_reader::on_queue,
               {"name", "vhost", "type", "durable", "auto_delete", "arguments"}},
          list{"bindings",
               all.bindings,
               &topology_reader::on_binding,
               {"source", "vhost", "destination", "destination_type", "routing_key", "arguments"}}}) {
      for (std::size_t i = 0; i < entries.size(); ++i) {
        const auto* fields = entries[i].if_object();
        if (fields == nullptr) {
          out_.report.left_out.push_back(std::string{name} + "[" + std::to_string(i) + "] is not an object");
          continue;
        }
        const definitions_entry e{name, i, *fields};
        if (const auto slip = e.misspelled(known)) out_.report.warnings.push_back(e.named(*slip));
        if (const auto done = (this->*read)(e); !done)
          out_.report.left_out.push_back(e.named(done.error().text));
      }
    }
    return std::move(out_);
  }

private:
  [[nodiscard]] result<std::string> vhost_of(const definitions_entry& e) const {
    return vhost_ ? result<std::string>{std::string{*vhost_}} : e.text("vhost");
  }

  // The octets of a field that is no readable text.
  static std::optional<std::string> octets_in(const definitions_entry& e, std::string_view name) {
    const auto* all = e.find(octets_key);
    const auto* fields = all == nullptr ? nullptr : all->if_object();
    const auto* value =
        fields == nullptr ? nullptr : fields->if_contains(json::string_view{name.data(), name.size()});
    if (value == nullptr || !value->is_string()) return std::nullopt;
    return octets_of_base64(std::string_view{value->get_string()}, base64_form::strict);
  }

  // Empty when it is missing, unless it is `needed`.
  static result<std::string> text(const definitions_entry& e, std::string_view name, bool needed = true) {
    auto out = needed ? e.text(name) : e.text_if_any(name);
    if (!out) return out;
    if (auto octets = octets_in(e, name); octets && utf8_text(*octets) == *out) out = std::move(*octets);
    if (out->size() > name_size_max) {
      return refused("the field '" + std::string{name} + "' is longer than 255 bytes");
    }
    return out;
  }

  static void read_as_number(field_table& table, std::string_view name) {
    const auto* argument = table.find(name);
    const auto written = argument == nullptr ? std::nullopt : as_string(*argument);
    const auto number = written ? whole_number(json_of_text(*written)) : std::nullopt;
    if (number) table.set(name, field_value::of_long(*number));
  }

  static result<field_table> arguments(const definitions_entry& e) {
    const auto* value = e.find("arguments");
    if (is_none(value)) return field_table{};
    if (!value->is_object()) return refused("the field 'arguments' is not an object");
    if (const auto octets = octets_in(e, "arguments")) {
      auto table = decode_table(std::as_bytes(std::span{*octets}));
      const auto readable =
          table ? json_value(json_text(to_json(*table))) : result<json::value>{table.error()};
      if (readable && *readable == *value) return std::move(*table);
    }
    auto table = table_of(value->get_object());
    if (!table) return refused("the field 'arguments' has a name or a number that AMQP cannot represent");
    for (const std::string_view name : numeric_arguments) read_as_number(*table, name);
    return std::move(*table);
  }

  // The same in every virtual host.
  static bool is_given(std::string_view exchange) { return exchange.empty() || exchange.starts_with("amq."); }

  result<void> on_exchange(const definitions_entry& e) {
    auto vhost = vhost_of(e), name = text(e, "name"), type = text(e, "type");
    for (const auto* field : {&vhost, &name, &type}) {
      if (!*field) return field->error();
    }
    const auto durable = e.flag("durable", true), auto_delete = e.flag("auto_delete", false),
               internal = e.flag("internal", false);
    for (const auto* field : {&durable, &auto_delete, &internal}) {
      if (!*field) return field->error();
    }
    auto table = arguments(e);
    if (!table) return table.error();
    if (is_given(*name)) return {};
    if (*type == to_string(exchange_type::partitioned)) {
      for (const auto count : {kafka::partitions_argument, kafka::replication_argument})
        read_as_number(*table, count);
    }
    declare_exchange command;
    command.name = std::move(*name);
    command.type = std::move(*type);
    command.durable = *durable;
    command.auto_delete = *auto_delete;
    command.internal = *internal;
    command.arguments = encoded(*table);
    out_.commands[*vhost].emplace_back(std::move(command));
    return {};
  }

  result<void> on_queue(const definitions_entry& e) {
    auto vhost = vhost_of(e), name = text(e, "name"), type = text(e, "type", false);
    for (const auto* field : {&vhost, &name, &type}) {
      if (!*field) return field->error();
    }
    if (name->empty()) return refused("a queue must have a name");
    if (*name == kept_queue) return refused(kept_queue_is_reserved().text);
    const auto durable = e.flag("durable", true), auto_delete = e.flag("auto_delete", false);
    if (!durable) return durable.error();
    if (!auto_delete) return auto_delete.error();
    auto table = arguments(e);
    if (!table) return table.error();
    if ((*type == "quorum" || *type == "stream") && !table->contains("x-queue-type")) {
      table->add("x-queue-type", field_value::of_string(*type));
    }
    declare_queue command;
    command.name = std::move(*name);
    command.durable = *durable;
    command.auto_delete = *auto_delete;
    command.server_named = command.name.starts_with("amq.");
    drop_idle_arguments(command, *vhost, *table);
    command.arguments = encoded(*table);
    out_.commands[*vhost].emplace_back(std::move(command));
    return {};
  }

  // Those that a queue of this type may have stay: a client that declares it again names them.
  void drop_idle_arguments(const declare_queue& queue, const std::string& vhost, field_table& table) {
    for (const std::string_view name : idle_arguments) {
      const auto* argument = table.find(name);
      if (argument == nullptr) continue;
      field_table alone;
      if (const auto* type = table.find("x-queue-type")) alone.add("x-queue-type", *type);
      const bool is_fine_without = !check_queue_arguments(queue, alone, "it");
      alone.add(std::string{name}, *argument);
      if (!is_fine_without || !check_queue_arguments(queue, alone, "it")) continue;
      table.erase(name);
      out_.report.warnings.push_back("queue '" + shortened(queue.name) + "' in vhost '" + shortened(vhost) +
                                     "' is imported without " + std::string{name} + ", which does nothing");
    }
  }

  result<void> on_binding(const definitions_entry& e) {
    auto vhost = vhost_of(e), source = text(e, "source"), destination = text(e, "destination"),
         kind = text(e, "destination_type"), key = text(e, "routing_key", false);
    for (const auto* field : {&vhost, &source, &destination, &kind, &key}) {
      if (!*field) return field->error();
    }
    if (*kind != "queue" && *kind != "exchange") {
      return refused("the field 'destination_type' is neither 'queue' nor 'exchange'");
    }
    const auto table = arguments(e);
    if (!table) return table.error();
    if (source->empty()) return {};  // every queue is bound to the default exchange
    bind command;
    command.kind = *kind == "queue" ? destination_kind::queue : destination_kind::exchange;
    command.source = std::move(*source);
    command.destination = std::move(*destination);
    command.routing_key = std::move(*key);
    command.arguments = encoded(*table);
    out_.commands[*vhost].emplace_back(std::move(command));
    return {};
  }

  std::optional<std::string_view> vhost_;
  imported_topology out_;
};

}  // namespace

std::optional<field_table> table_of(const json::object& fields) {
  field_table out;
  for (const auto& [key, value] : fields) {
    auto field = field_of(value);
    if (!field || key.size() > name_size_max) return std::nullopt;
    out.add(std::string{std::string_view{key.data(), key.size()}}, std::move(*field));
  }
  return out;
}

json::object to_json(const field_table& table) {
  json::object out;
  for (const auto& [name, value] : table) out.emplace(name, json_of(value));
  return out;
}

imported_topology topology_of(const definitions& all, std::optional<std::string_view> vhost) {
  return topology_reader{vhost}.run(all);
}

namespace {

std::string named(std::string_view what, std::string_view name) {
  return std::string{what} + " '" + shortened(name) + "'";
}
std::string named_binding(std::string_view destination, std::string_view source) {
  return named("binding of", destination) + " to " + named("exchange", source);
}

}  // namespace

std::string described(const topology_command& command) {
  if (const auto* exchange = std::get_if<declare_exchange>(&command))
    return named("exchange", exchange->name);
  if (const auto* queue = std::get_if<declare_queue>(&command)) return named("queue", queue->name);
  const auto* binding = std::get_if<bind>(&command);
  return binding == nullptr ? std::string{} : named_binding(binding->destination, binding->source);
}

json::object entries_of(const definitions& file, std::optional<std::string_view> vhost,
                        const std::set<std::pair<std::string, std::string>>& declared) {
  json::object out;
  const auto text_in = [](const json::object& fields, json::string_view key) {
    const auto* value = fields.if_contains(key);
    return value == nullptr || !value->is_string() ? std::string_view{}
                                                   : std::string_view{value->get_string()};
  };
  const auto look_at = [&](std::string_view section, const json::array& entries,
                           const auto& described_entry) {
    for (const auto& entry : entries) {
      const auto* fields = entry.if_object();
      if (fields == nullptr) continue;
      const auto where = vhost ? *vhost : text_in(*fields, "vhost");
      if (!declared.contains({std::string{where}, described_entry(*fields)})) continue;
      auto kept = *fields;
      kept["vhost"] = json_of_text(where);
      add_unread(out, section, std::move(kept));
    }
  };
  look_at("exchanges", file.exchanges, [&](const auto& e) { return named("exchange", text_in(e, "name")); });
  look_at("queues", file.queues, [&](const auto& e) { return named("queue", text_in(e, "name")); });
  look_at("bindings", file.bindings,
          [&](const auto& e) { return named_binding(text_in(e, "destination"), text_in(e, "source")); });
  return out;
}

json::object entry_of(const exchange_definition& exchange, std::string_view vhost) {
  return written_entry{json_of_text(vhost)}
      .add("name", exchange.name)
      .add("type", to_string(exchange.type))
      .add("durable", exchange.durable)
      .add("auto_delete", exchange.auto_delete)
      .add("internal", exchange.internal)
      .add_arguments(exchange.type == exchange_type::partitioned ? kafka::without_topic_id(exchange.arguments)
                                                                 : exchange.arguments)
      .done();
}

json::object entry_of(const binding_definition& binding, std::string_view vhost) {
  const bool to_queue = binding.kind == destination_kind::queue;
  return written_entry{json_of_text(vhost)}
      .add("source", binding.source)
      .add("destination", binding.destination)
      .add("destination_type", to_queue ? std::string_view{"queue"} : "exchange")
      .add("routing_key", binding.routing_key)
      .add_arguments(binding.arguments)
      .done();
}

void export_topology(const topology& from, definitions& to) {
  const auto vhost = json_of_text(from.vhost());
  from.for_each_exchange([&](const exchange_state& exchange) {
    const auto& name = exchange.definition.name;
    if (name.empty() || name.starts_with("amq.")) return;
    to.exchanges.push_back(entry_of(exchange.definition, from.vhost()));
  });
  from.for_each_queue([&](const queue_ptr& queue) {
    if (queue->owner || queue->of_actor || queue->role != stream_role::plain || queue->name == kept_queue)
      return;
    auto entry = written_entry{vhost}
                     .add("name", queue->name)
                     .add("durable", queue->durable)
                     .add("auto_delete", queue->auto_delete)
                     .add_arguments(queue->arguments)
                     .done();
    const auto* type = entry["arguments"].get_object().if_contains("x-queue-type");
    entry.emplace("type",
                  type != nullptr && type->is_string() ? type->get_string() : json::string("classic"));
    to.queues.push_back(std::move(entry));
  });
  from.for_each_binding([&](const binding_definition& b) {
    if (b.source.empty()) return;
    if (b.kind == destination_kind::queue) {
      const auto* queue = from.find_queue(b.destination);
      if (queue == nullptr || (*queue)->owner || (*queue)->of_actor) return;
    }
    to.bindings.push_back(entry_of(b, from.vhost()));
  });
}

}  // namespace posthorn
