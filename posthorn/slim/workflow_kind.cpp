#include "posthorn/slim/workflow_kind.hpp"

#include "durable/encoding/message_tree.hpp"
#include "durable/workflows/workflow_handlers.hpp"

namespace posthorn::detail {

workflows::value_ptr value_from(std::uint64_t type, capnp::MessageBuilder& message) {
  auto body = workflows::byte_vector(capnp::messageToFlatArray(message).asBytes());
  if (const auto checked = check_tree(body); !checked)
    throw turn_error{"a message of type '" + readable_type(type_text(type)) + "' " + checked.error().text};
  return std::make_shared<const workflows::value>(workflows::value{type, std::move(body)});
}

workflows::value_ptr plain_value(std::string_view text) {
  const auto bytes = std::as_bytes(std::span{text});
  return std::make_shared<const workflows::value>(workflows::value{0, {bytes.begin(), bytes.end()}});
}

void add_to(additions& to, const workflow_parts& parts) {
  if (parts.retention.count() < 0 || parts.retention > std::chrono::years{100})
    to.failure =
        refused("the retention of the workflow '" + parts.name + "' must be between 0 and 100 years");
  const auto definition = std::make_shared<const workflows::workflow_definition>(
      workflows::workflow_definition{parts.input.getProto().getId(), parts.code, parts.retention});
  auto kind = make_kind(parts.name, workflows::run_schema());
  kind->idle_after = parts.idle_after;
  kind->shards = parts.shards;
  kind->workflow_input = name_of(parts.input);
  const auto add = [&kind](capnp::StructSchema message, const actor_kind::handler& handle) {
    add_handler(*kind, type_text(message.getProto().getId()), message, handle);
  };
  for (const auto signal : parts.signals ? *parts.signals : signal_types())
    add(signal, workflows::signal_handler(definition, signal));
  for (const auto& [question, progress] : parts.queries) {
    add(question, workflows::progress_handler(progress));
    set_reply_type(*kind, question, progress);
    kind->queries.insert({type_text(question.getProto().getId()), name_of(question)});
  }
  add(parts.input, workflows::start_handler(definition, parts.input));
  if (parts.result) set_reply_type(*kind, parts.input, *parts.result);
  workflows::add_run_handlers(*kind, definition);
  to.kinds.push_back(std::move(kind));
}

}  // namespace posthorn::detail
