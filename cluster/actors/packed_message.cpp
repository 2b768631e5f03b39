#include "cluster/actors/packed_message.hpp"

#include "cluster/links/frame.hpp"

#include <caf/binary_deserializer.hpp>
#include <caf/binary_serializer.hpp>
#include <caf/detail/meta_object.hpp>
#include <caf/sec.hpp>

#include <exception>

namespace posthorn::cluster {

namespace {

std::string name_of_type(caf::type_id_t id) {
  const auto* known = caf::detail::global_meta_object(id);
  return known == nullptr ? "?" : std::string{known->type_name.begin(), known->type_name.end()};
}

// The category of an error counts, too: CAF crashes when it prints one that it does not know.
std::string names_of_types(const caf::message& message) {
  std::string out;
  for (std::size_t index = 0; index < message.size(); ++index) {
    out += (index == 0 ? "" : ", ") + name_of_type(message.type_at(index));
    if (!message.match_element<caf::error>(index)) continue;
    if (const auto& why = message.get_as<caf::error>(index)) out += " of " + name_of_type(why.category());
  }
  return out;
}

}  // namespace

result<packed_message> packed_message::of(const caf::message& message) {
  packed_message out{names_of_types(message), {}};
  const auto cannot = [&out](const std::string& why) {
    return refused("the message (" + out.types + ") cannot be sent to another node: " + why);
  };
  // Without a context, CAF refuses the handles of actors, which would mean nothing on the other node.
  caf::binary_serializer sink{nullptr, out.octets};
  try {
    if (!message.save(sink)) {
      return cannot(
          sink.get_error() == caf::sec::no_context
              ? "it holds the handle of an actor; send the actor's path, or let the receiver use the sender"
              : "give each of its types an `inspect` function that succeeds (" + to_string(sink.get_error()) +
                    ")");
    }
  } catch (const std::exception& thrown) {
    return cannot(std::string{"an `inspect` function threw: "} + thrown.what());
  }
  if (out.octets.size() > size_max) {
    return cannot("it has " + std::to_string(out.octets.size()) + " bytes; send it in parts of at most " +
                  std::to_string(size_max));
  }
  return out;
}

result<caf::message> packed_message::read(wire::PlainContent::Reader from) {
  const auto sent = text_of(from.getTypes());
  const auto data = from.getOctets();
  caf::binary_deserializer source{nullptr, data.begin(), data.size()};
  std::string why = "give its types the same names, type ids and fields in both programs";
  try {
    caf::message out;
    if (out.load(source) && source.remaining() == 0 && names_of_types(out) == sent) return out;
  } catch (const std::exception& thrown) {
    why = std::string{"an `inspect` function threw: "} + thrown.what();
  }
  return refused("the message (" + sent + ") cannot be read by the node that it was sent to: " + why);
}

void packed_message::write(wire::PlainContent::Builder to) const {
  to.setTypes(as_data(types));
  if (!octets.empty()) to.setOctets({reinterpret_cast<const kj::byte*>(octets.data()), octets.size()});
}

void write_exit_reason(const caf::error& reason, wire::PlainReason::Builder to) {
  constexpr std::size_t text_max = 4096;
  if (const auto packed = packed_message::of(caf::make_message(reason))) packed->write(to.initContent());
  to.setText(as_data(to_string(reason).substr(0, text_max)));
}

caf::error read_exit_reason(wire::PlainReason::Reader from) {
  if (from.hasContent()) {
    const auto read = packed_message::read(from.getContent());
    if (read && read->match_elements<caf::error>()) return read->get_as<caf::error>(0);
  }
  return caf::make_error(caf::sec::runtime_error, text_of(from.getText()));
}

}  // namespace posthorn::cluster
