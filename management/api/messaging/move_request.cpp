#include "management/api/messaging/move_request.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "base/readable_text.hpp"
#include "mailbox/message/envelope.hpp"
#include "management/api/messaging/json_edit.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

enum class move_field_type : std::uint8_t { flag, number, text, name, object, texts };
struct move_field {
  std::string_view name;
  move_field_type type;
};

std::vector<move_field> fields_for(move_kind kind) {
  using enum move_field_type;
  if (kind == move_kind::undo) return {};
  std::vector<move_field> all{{"erase", flag}};
  if (kind == move_kind::remove) return all;
  all.insert(all.end(),
             {{"filter", text}, {"count", number}, {"from", number}, {"up_to", number}, {"rate", number}});
  if (kind == move_kind::empty) return all;
  all.insert(all.end(), {{"try", flag},
                         {"set_headers", object},
                         {"remove_headers", texts},
                         {"set_fields", object},
                         {"remove_fields", texts},
                         {"body", text}});
  if (kind == move_kind::move)
    all.insert(all.end(), {{"queue", name}, {"exchange", name}, {"routing_key", name}});
  return all;
}

// Says what the value should have been; empty: it is that.
std::string_view missed_type(const json::value& value, move_field_type type) {
  constexpr std::size_t changes_max = 100;
  switch (type) {
    case move_field_type::flag: return value.is_bool() ? "" : "true or false";
    case move_field_type::number:
      return value.is_int64() && value.get_int64() >= 0 ? "" : "a non-negative integer";
    case move_field_type::text: return value.is_string() ? "" : "a string";
    case move_field_type::name:
      return value.is_string() && value.get_string().size() <= envelope::name_size_max
                 ? ""
                 : "a string of up to 255 bytes";
    case move_field_type::object:
      return value.is_object() && value.get_object().size() <= changes_max ? ""
                                                                           : "an object of up to 100 fields";
    case move_field_type::texts: break;
  }
  const auto* all = value.if_array();
  const bool fits =
      all != nullptr && all->size() <= changes_max &&
      std::all_of(all->begin(), all->end(), [](const json::value& each) { return each.is_string(); });
  return fits ? "" : "a list of up to 100 strings";
}

result<void> check_move_fields(const json::object& body, move_kind kind) {
  const auto known = fields_for(kind);
  for (const auto& given : body) {
    const std::string name{given.key()};
    const auto found =
        std::find_if(known.begin(), known.end(), [&](const auto& f) { return f.name == name; });
    if (found == known.end()) {
      std::string all;
      for (const auto& f : known) all += (all.empty() ? "" : ", ") + std::string{f.name};
      return refused("unknown field '" + name + "': expected one of " + (all.empty() ? "none" : all));
    }
    if (const auto wanted = missed_type(given.value(), found->type); !wanted.empty())
      return refused("the field '" + name + "' must be " + std::string{wanted});
  }
  return {};
}

result<message_changes> message_changes_in(const json::object& body, std::string_view text) {
  message_changes out;
  out.body = text_in(body, "body");
  if (const auto* set = body.if_contains("set_headers")) {
    auto table = table_of(set->get_object());
    if (!table) return refused("a name in 'set_headers' exceeds 255 bytes");
    out.set_headers = std::move(*table);
  }
  if (const auto* names = body.if_contains("remove_headers")) {
    for (const auto& name : names->get_array()) out.remove_headers.emplace_back(name.get_string());
  }
  if (const auto* pointers = body.if_contains("remove_fields")) {
    for (const auto& pointer : pointers->get_array())
      out.fields.emplace_back(pointer.get_string(), std::nullopt);
  }
  if (const auto* set = body.if_contains("set_fields")) {
    for (const auto& field : set->get_object()) {
      const auto as_written = json_text_at(text, "/set_fields" + pointer_step(field.key()));
      out.fields.emplace_back(field.key(),
                              as_written ? std::string{*as_written} : json::serialize(field.value()));
    }
  }
  for (const auto& [pointer, value] : out.fields) {
    if (!pointer.starts_with('/')) return refused("a field must be a JSON pointer: write /" + pointer);
  }
  return out;
}

result<void> read_move_target(const json::object& body, move_order& order) {
  const auto queue = text_in(body, "queue").value_or(""), exchange = text_in(body, "exchange").value_or("");
  order.routing_key = text_in(body, "routing_key");
  if (queue.empty() == exchange.empty() || (!queue.empty() && order.routing_key))
    return refused("a move needs one target: a 'queue', or an 'exchange' and optionally a 'routing_key'");
  if (!queue.empty()) order.routing_key = queue;
  order.exchange = exchange == "amq.default" ? "" : exchange;
  return {};
}

result<void> read_move_query(std::string_view query, move_request& out) {
  const auto parameters = parse_query(query);
  if (!parameters) return parameters.error();
  const bool chooses = out.order.kind != move_kind::undo && out.order.kind != move_kind::remove;
  for (const auto& [name, value] : *parameters) {
    if (name == "plan" && chooses) {
      out.wants_plan = true;
    } else if (name == "count" && chooses) {
      const auto count = whole_number(name, value, 1, SIZE_MAX);
      if (!count) return count.error();
      out.order.which.count_max = *count;
    } else if (name == "wait_ms") {
      const auto wait = whole_number(name, value, 0, move_request::wait_max.count());
      if (!wait) return wait.error();
      out.wait = std::chrono::milliseconds{*wait};
    } else {
      return refused("unknown parameter " + utf8_text(name) +
                     (chooses ? ": expected plan, count or wait_ms" : ": expected wait_ms"));
    }
  }
  return {};
}

}  // namespace

result<move_request> move_request_of(const request& asked, move_kind kind) {
  const auto body = json_body(asked);
  if (!body) return body.error();
  if (const auto checked = check_move_fields(*body, kind); !checked) return checked.error();
  move_request out;
  auto& order = out.order;
  order.kind = kind;
  for (const auto& [name, into] : {std::pair{"count", &order.which.count_max},
                                   {"from", &order.which.from},
                                   {"up_to", &order.which.up_to},
                                   {"rate", &order.rate}}) {
    if (const auto* given = body->if_contains(name)) *into = given->to_number<std::uint64_t>();
  }
  for (const auto& [name, into] : {std::pair{"erase", &order.erases}, {"try", &order.is_trial}}) {
    if (const auto* given = body->if_contains(name)) *into = given->get_bool();
  }
  if (const auto read = read_move_query(asked.query, out); !read) return read.error();
  if (order.is_trial) order.which.count_max = 1;
  auto filter = message_filter::of(text_in(*body, "filter").value_or(""));
  if (!filter) return filter.error();
  order.which.filter = std::move(*filter);
  auto changes = message_changes_in(*body, asked.body);
  if (!changes) return changes.error();
  order.changes = std::move(*changes);
  if (order.changes.body && order.which.from != order.which.up_to)
    return refused("a new 'body' applies to a single message: give its position as 'from' and 'up_to'");
  if (kind != move_kind::move) return out;
  if (const auto read = read_move_target(*body, order); !read) return read.error();
  return out;
}

}  // namespace posthorn::http
