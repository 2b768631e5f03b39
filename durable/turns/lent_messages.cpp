#include "durable/turns/lent_messages.hpp"

#include "durable/turns/parsed_message.hpp"

#include <utility>

namespace posthorn {

lent_messages::message_ptr lent_messages::keep(message_ptr message) {
  const std::string_view bytes{reinterpret_cast<const char*>(message->bytes.data()), message->bytes.size()};
  return by_bytes_.try_emplace(bytes, std::move(message)).first->second;
}

void lent_messages::keep_scanned(const message_ptr& message) {
  if (scanned_size_ >= scanned_size_max) return;
  scanned_size_ += sizeof(parsed_message) + message->bytes.size();
  scanned_.push_back(message);
}

}  // namespace posthorn
