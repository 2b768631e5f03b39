#include "mailbox/kafka/transaction_steps.hpp"

#include "mailbox/kafka/group_bytes.hpp"

#include <sodium.h>

#include <array>

namespace posthorn::kafka {

std::int64_t transaction_owner(std::string_view transactional_id, std::int64_t producer) {
  group_bytes_writer input;
  input.number(producer);
  input.string(transactional_id);
  std::array<unsigned char, crypto_generichash_BYTES_MIN> hash{};
  crypto_generichash(hash.data(), hash.size(), reinterpret_cast<const unsigned char*>(input.bytes.data()),
                     input.bytes.size(), nullptr, 0);
  const std::string_view bytes{reinterpret_cast<const char*>(hash.data()), hash.size()};
  return group_bytes_reader{bytes}.number<std::int64_t>();
}

}  // namespace posthorn::kafka
