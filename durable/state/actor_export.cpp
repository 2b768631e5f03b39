// Writes the line of an actor. actor_line.cpp reads it. The command line links both, so they use nothing else of durable/.
#include "access/service_schemas.hpp"
#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/key_ring.hpp"
#include "base/type_trailer.hpp"
#include "base/url.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/workflow.capnp.h"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/store.hpp"
#include "persist/tables/encrypted_map.hpp"

#include <capnp/any.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <climits>
#include <set>

namespace posthorn {

namespace {

std::string json_string(std::string_view text) { return json_text(boost::json::value(json_of_text(text))); }
std::string base64_string(std::span<const std::byte> bytes) { return '"' + base64_of(as_text(bytes)) + '"'; }

// In valid JSON, a line break is only space.
std::string on_one_line(std::string_view json) {
  std::string out{json};
  std::ranges::replace_if(
      out, [](char c) { return c == '\n' || c == '\r'; }, ' ');
  return out;
}

std::string json_in_line(std::span<const std::byte> body) {
  return on_one_line(without_type_trailer(as_text(body)));
}

std::string types_field(std::span<const std::byte> body) {
  const auto types = types_in_trailer(as_text(body));
  return types ? R"(,"types":)" + *types : "";
}

// Writes the values of several maps as one object. The entries of each map must come together.
class maps_object {
public:
  // All three are JSON.
  void add(const std::string& map, const std::string& key, const std::string& value) {
    text_ += map == open_map_ ? "," : (text_.empty() ? "{" : "},") + map + ":{";
    text_ += key + ':' + value;
    open_map_ = map;
  }
  [[nodiscard]] std::size_t size() const noexcept { return text_.size(); }
  // Returns an empty string if there are no entries.
  [[nodiscard]] std::string as_field(const std::string& name) const {
    return text_.empty() ? "" : ",\"" + name + "\":" + text_ + "}}";
  }

private:
  std::string text_, open_map_;
};

error too_large_for_line() { return refused("its line would exceed 3 MiB"); }

// This also compares the fields that the schema lacks.
bool is_same_message(const std::vector<std::byte>& a, const std::vector<std::byte>& b) {
  const auto words_of = [](const std::vector<std::byte>& bytes) {
    auto out = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
    std::copy_n(bytes.data(), out.asBytes().size(), reinterpret_cast<std::byte*>(out.begin()));
    return out;
  };
  const auto of_a = words_of(a), of_b = words_of(b);
  capnp::FlatArrayMessageReader first{of_a, {UINT64_MAX, INT_MAX}}, second{of_b, {UINT64_MAX, INT_MAX}};
  return first.getRoot<capnp::AnyStruct>().equals(second.getRoot<capnp::AnyStruct>()) ==
         capnp::Equality::EQUAL;
}

// Returns nullopt if JSON would lose something.
std::optional<std::string> state_as_json(const actor_state& stored, const actor_kind* kind) try {
  if (stored.type == json_state_type) return stored.state.empty() ? "{}" : json_in_line(stored.state);
  if (kind == nullptr || !kind->parse_state || stored.type != kind->state_type) return std::nullopt;
  const auto text = kind->print_state(stored.state);
  if (!stored.state.empty() && !is_same_message(stored.state, kind->parse_state(as_key(text))))
    return std::nullopt;
  return on_one_line(text);
} catch (...) {
  return std::nullopt;
}

std::string state_fields(std::string_view name, const actor_state& stored, const actor_kind* kind) {
  auto out = R"({"actor":)" + json_string(name_for_json(name));
  // No migration applies to an actor without a state.
  if (!stored.state.empty()) out += R"(,"version":)" + std::to_string(stored.schema_version);
  out += R"(,"tag":")" + tag_text(tag_of(stored)) + '"';
  if (const auto json = state_as_json(stored, kind))
    return out + R"(,"state":)" + *json + (stored.type == json_state_type ? types_field(stored.state) : "");
  return out + R"(,"stateType":")" + schema_id_text(stored.type) + R"(","stateBytes":)" +
         base64_string(stored.state);
}

// Returns the prefixes of the actor's maps, as their clear keys have them.
result<std::set<std::string>> map_prefixes(const store& from, const std::string& path) {
  std::set<std::string> out;
  for (const char tag : {actor_entry::map_tag, actor_entry::encrypted_map_tag}) {
    const std::string all{tag};
    for (auto next = all;; next.back() = '\1') {
      const auto first = from.read_entries({path, all, next, 1});
      if (!first) return first.error();
      if (first->empty()) break;
      const auto& key = first->front().key;
      next = key.substr(0, key.find('\0')) + '\0';
      out.insert(actor_entry::map_tag + next.substr(1));
    }
  }
  return out;
}

result<std::vector<actor_entry>> read_map_page(const store& from, const std::string& path,
                                               const std::string& prefix, const std::string& first,
                                               std::size_t count_max) {
  auto out = from.read_entries({path, prefix, first, count_max});
  auto hashing = from.keys().for_lookups(default_key_vhost);
  if (!out || !hashing) return out;
  std::optional<error> failure;
  const auto read = [&](const std::string& key) -> std::optional<encrypted_map::value> {
    auto found = from.read_entries({path, key, key, 1});
    if (!found) failure = found.error();
    if (!found || found->empty()) return std::nullopt;
    return std::move(found->front().value);
  };
  auto all =
      encrypted_map{std::move(hashing), path, prefix, read}.page(prefix, first, count_max, std::move(*out));
  if (failure) return *failure;
  return all;
}

// It reads a few entries at a time, because each may be large.
result<std::string> map_field(const store& from, const std::string& path, bool is_json) {
  constexpr std::size_t at_once_max = 64;
  const auto key_text = [is_json](std::string_view key) {
    return json_string(is_json ? std::string{key} : percent_encode(key));
  };
  const auto prefixes = map_prefixes(from, path);
  if (!prefixes) return prefixes.error();
  maps_object values, types;
  for (const auto& prefix : *prefixes) {
    const auto map = key_text(prefix.substr(1, prefix.size() - 2));
    for (auto next = prefix; !next.empty();) {
      const auto page = read_map_page(from, path, prefix, next, at_once_max);
      if (!page) return page.error();
      for (const auto& [key, value] : *page) {
        const auto name = key_text(key.substr(prefix.size()));
        values.add(map, name, is_json ? json_in_line(value) : base64_string(value));
        if (const auto own = is_json ? types_in_trailer(as_text(value)) : std::nullopt)
          types.add(map, name, *own);
        if (values.size() + types.size() > actor_line::size_max) return too_large_for_line();
      }
      next = page->size() == at_once_max ? page->back().key + '\0' : "";
    }
  }
  if (values.size() == 0) return std::string{R"(,"maps":{})"};
  return values.as_field(is_json ? "maps" : "mapBytes") + types.as_field("mapTypes");
}

std::string reminder_text(const timer_record& timer, const export_options& options) {
  const auto& message = *timer.message;
  auto out = R"({"name":)" + json_string(timer.name) + R"(,"type":)" +
             json_string(text_property(message.properties(), property::type).value_or(""));
  out += text_property(message.properties(), property::content_type) == "application/json"
             ? R"(,"body":)" + json_in_line(message.body()) + types_field(message.body())
             : R"(,"bytes":)" + base64_string(message.body());
  const auto headers = decode_table(headers_of(message.properties()));
  if (const auto* const cron = headers ? headers->find(schedule_header) : nullptr)
    return out + R"(,"cron":)" + json_string(as_string(*cron).value_or("")) + '}';
  const auto date = timer.due >= by_date ? timer.due - by_date
                    : options.date_of    ? options.date_of(timer.due)
                                         : timer.due;
  out += R"(,"at":)" + std::to_string(date);
  if (timer.period != 0) out += R"(,"every":)" + std::to_string(timer.period);
  return out + '}';
}

result<std::string> reminder_field(const store& from, const actor_state& stored,
                                   const export_options& options) {
  constexpr std::size_t count_max = actor_line::size_max / 40;  // No reminder has a shorter text.
  const auto timers = from.timers_of(stored.path, count_max);
  if (!timers) return timers.error();
  if (timers->size() == count_max) return too_large_for_line();
  std::string out;
  for (const auto& one : *timers) {
    if (is_reminder_of_code(one, stored.mailbox))
      out += (out.empty() ? "" : ",") + reminder_text(one, options);
  }
  return R"(,"reminders":[)" + out + ']';
}

result<void> check_exportable(const store& from, const actor_state& stored) {
  if (stored.type == capnp::typeId<stored_workflow::Run>())
    return refused("it is the run of a workflow: use `posthorn workflows export`");
  if (without_type_trailer(as_text(stored.state)).size() > actor_line::size_max) return too_large_for_line();
  if (stored.type == json_state_type) return {};
  const auto events = from.read_history(stored.path, 0, 1);
  if (!events) return events.error();
  if (stored.last_event != 0 || !events->empty())
    return refused("it is event-sourced, so its state is not all of it");
  return {};
}

// Each read has its own moment. If the state and the maps are the same before and after the reminders are read, all three
// were so at that time. Returns an empty string otherwise.
result<std::string> other_fields(const store& from, const actor_state& stored,
                                 const export_options& options) {
  const bool is_json = stored.type == json_state_type;
  const auto maps = map_field(from, stored.path, is_json);
  if (!maps) return maps;
  const auto reminders = reminder_field(from, stored, options);
  if (!reminders) return reminders;
  const auto later_maps = map_field(from, stored.path, is_json);
  if (!later_maps) return later_maps;
  const auto later = from.read_state(stored.path);
  if (!later) return later.error();
  const bool is_same =
      *later && has_had_turn(**later) && tag_of(**later) == tag_of(stored) && *later_maps == *maps;
  return is_same ? *maps + *reminders : "";
}

}  // namespace

result<std::optional<std::string>> export_line(const store& from, std::string_view name,
                                               const export_options& options) {
  constexpr int attempts_max = 20;
  const auto path = actor_directory::path_of(name);
  for (int attempt = 0; attempt < attempts_max; ++attempt) {
    const auto stored = from.read_state(path);
    if (!stored) return stored.error();
    if (!*stored || (*stored)->life != actor_life::living) return std::optional<std::string>{};
    if (const auto checked = check_exportable(from, **stored); !checked) return checked.error();
    if (!has_had_turn(**stored)) return std::optional<std::string>{};
    const auto others = options.is_state_only ? std::string{} : other_fields(from, **stored, options);
    if (!others) return others.error();
    if (others->empty() && !options.is_state_only) continue;
    auto out = state_fields(name, **stored, options.kind) + *others + '}';
    if (out.size() > actor_line::size_max) return too_large_for_line();
    return std::optional{std::move(out)};
  }
  return refused("it has changed each time that it was read: try again");
}

bool has_had_turn(const actor_state& stored) noexcept {
  return stored.life == actor_life::living &&
         (stored.turn != 0 || stored.last_event != 0 || !stored.state.empty());
}

bool is_reminder_of_code(const timer_record& timer, mailbox_id of) {
  // The node's commands have an exchange.
  return timer.message && timer.message->exchange().empty() &&
         !timer.name.starts_with(std::string{requests::question_start} + std::to_string(of.value) + '-');
}

std::uint64_t tag_of(const actor_state& stored) {
  const auto version = stored.state.empty() ? 0 : stored.schema_version;
  return std::max<std::uint64_t>(lasting_hash(as_text(stored.state), lasting_hash(std::to_string(version))),
                                 1);
}

std::string tag_text(std::uint64_t tag) { return schema_id_text(tag).substr(2); }

}  // namespace posthorn
