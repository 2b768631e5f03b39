#include "durable/turns/parsed_message.hpp"

#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/turns/failures.hpp"

#include <cstdint>
#include <limits>
#include <utility>

namespace posthorn {

parsed_message::parsed_message(std::vector<std::byte> flat)
    : bytes{std::move(flat)},
      reader{kj::arrayPtr(reinterpret_cast<const capnp::word*>(bytes.data()),
                          bytes.size() / sizeof(capnp::word)),
             {std::numeric_limits<std::uint64_t>::max(), std::numeric_limits<int>::max()}} {}

std::shared_ptr<parsed_message> parsed_message::checked(std::vector<std::byte> flat,
                                                        capnp::StructSchema schema) {
  flat.resize(flat.size() - flat.size() % sizeof(capnp::word));
  if (const auto tree = check_tree(flat); !tree)
    throw unreadable_message{"the message of type '" + struct_name(schema) + "' " + tree.error().text};
  return std::make_shared<parsed_message>(std::move(flat));
}

}  // namespace posthorn
