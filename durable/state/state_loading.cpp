#include "durable/state/state_loading.hpp"

#include "base/exception_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/state/history.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <optional>

namespace posthorn {

namespace {

// Events that are read from the store at once.
constexpr std::size_t page_max = 256;

result<void> apply_event(const actor_kind& kind, const std::string& name, const actor_state& stored,
                         const actor_event& one, std::uint64_t number,
                         std::optional<capnp::MallocMessageBuilder>& state) {
  if (one.number != number) {
    return corrupted(
        "event " + std::to_string(number) + " of actor '" + name + "' is missing: the next is " +
        std::to_string(one.number) +
        "; restore a backup, or on a member of a cluster move the leadership to another replica");
  }
  const auto event = decode_event(one);
  if (!event) return event.error();
  const auto which =
      "event " + std::to_string(number) + " of actor '" + name + "', of type " + readable_type(event->type);
  const auto found = kind.journal.appliers.find(event->type);
  if (found == kind.journal.appliers.end()) {
    return refused(which + ", is not known to the kind '" + kind.name +
                   "': start a program whose kind has on_event for it; nothing was changed");
  }
  try {
    if (!state) kind.journal.load_state(state.emplace(), stored.state);
    found->second(*state, event->body);
  } catch (const std::exception& e) {
    return refused(which + ", cannot be applied: " + exception_text(e));
  } catch (...) {
    return refused(which + ", cannot be applied: on_event threw an exception that is not a std::exception");
  }
  return {};
}

}  // namespace

std::vector<std::byte> flat_bytes(capnp::MessageBuilder& message) {
  const auto segments = message.getSegmentsForOutput();
  std::vector<std::byte> out(capnp::computeSerializedSizeInWords(segments) * sizeof(capnp::word));
  kj::ArrayOutputStream into{kj::arrayPtr(reinterpret_cast<kj::byte*>(out.data()), out.size())};
  capnp::writeMessage(into, segments);
  return out;
}

result<void> migrate_state(const actor_kind& kind, const std::string& name, actor_state& stored) {
  if (stored.state.empty()) return {};
  const auto text = [](std::uint64_t type) {
    const auto schema = find_type(type);
    return schema ? struct_name(*schema) + " (" + type_text(type) + ')' : type_text(type);
  };
  const auto fits = [&](std::uint64_t wanted) {
    return stored.type == 0 || wanted == 0 || stored.type == wanted ||
           kind.former_state_types.contains(stored.type);
  };
  for (auto step = kind.migrations.lower_bound(static_cast<std::uint32_t>(stored.schema_version));
       step != kind.migrations.end() && step->first < kind.schema_version; ++step) {
    const auto which = "the state of actor '" + name + "', of version " + std::to_string(step->first);
    if (!fits(step->second.from)) {
      return refused(which + ", has the type " + text(stored.type) + ", and its migration expects " +
                     text(step->second.from) + "; nothing was changed");
    }
    try {
      stored.state = step->second.run(stored.state);
    } catch (const std::exception& e) {
      return refused(which + ", cannot be migrated: " + without_stack(exception_text(e)) +
                     "; nothing was changed");
    } catch (...) {
      return refused(which +
                     ", cannot be migrated: the function threw an exception that is not a std::exception");
    }
    stored.type = step->second.to;
    stored.schema_version = step->first + 1;
  }
  if (fits(kind.state_type)) return {};
  return refused("the state of actor '" + name + "' has the type " + text(stored.type) + ", and the kind '" +
                 kind.name + "' has " + text(kind.state_type) +
                 ": if the struct was only renamed, declare that with state_alias(" + type_text(stored.type) +
                 "), otherwise migrate it; nothing was changed");
}

result<std::uint64_t> replay_events(const node_context& node, const actor_kind& kind, const std::string& name,
                                    actor_state& stored) {
  std::optional<capnp::MallocMessageBuilder> state;
  auto next = stored.last_event + 1;
  for (std::size_t read = page_max; read == page_max;) {
    const auto page = node.store.read_history(stored.path, next, page_max);
    if (!page) {
      node.on_store_failure("cannot read from the store: the events of " + stored.path + ": " +
                            page.error().text);
    }
    read = page->size();
    for (const auto& one : *page) {
      if (auto r = apply_event(kind, name, stored, one, next++, state); !r) return r.error();
    }
  }
  if (state) stored.state = flat_bytes(*state);
  return next - 1;
}

result<void> apply_events(const actor_kind& kind, const std::string& name, actor_state& stored,
                          std::span<const actor_event> events) {
  std::optional<capnp::MallocMessageBuilder> state;
  auto number = stored.last_event;
  for (const auto& one : events) {
    if (auto applied = apply_event(kind, name, stored, one, ++number, state); !applied) return applied;
  }
  if (state) stored.state = flat_bytes(*state);
  return {};
}

}  // namespace posthorn
