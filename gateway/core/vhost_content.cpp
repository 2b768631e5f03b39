#include "gateway/core/vhost_content.hpp"

#include "base/key_ring.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/turns/turn.hpp"
#include "persist/lmdb/keys.hpp"

#include <boost/endian/arithmetic.hpp>

#include <algorithm>
#include <cstring>

namespace posthorn::gateway {
namespace {

// The segment table and the root pointer, which the bytes follow.
struct data_message_head {
  static constexpr std::uint32_t word_size = 8, adjacent_list = 1, byte_elements = 2, count_shift = 3;

  boost::endian::little_uint32_t more_segments, word_count, pointer_kind, elements;
};

// Returns false while the cluster's metadata may have a key that this node lacks.
bool knows_all_keys(broker& owner) {
  const auto& node = owner.context();
  if (lease_of(node.schema) != lease_state::held) return false;
  const auto vhosts = owner.vhosts();
  return std::all_of(vhosts.begin(), vhosts.end(),
                     [&node](const auto& one) { return node.store.keys().current(one->name()) != nullptr; });
}

}  // namespace

std::optional<std::vector<std::byte>> encrypt_vhost_content(const node_context& node, std::string_view vhost,
                                                            std::span<const std::byte> clear) {
  using head = data_message_head;
  const auto& keys = node.store.keys();
  auto key = keys.has_keys() ? keys.current(vhost) : nullptr;
  const auto size = clear.size() + cipher_overhead;
  const auto word_count = (size + head::word_size - 1) / head::word_size;
  const auto total = sizeof(head) + word_count * head::word_size;
  // Content that would outgrow an envelope has only the journal's encryption.
  if (!key || total > envelope::body_size_max) return std::nullopt;
  const head start{0U, static_cast<std::uint32_t>(word_count + 1), head::adjacent_list,
                   static_cast<std::uint32_t>(size << head::count_shift | head::byte_elements)};
  std::vector<std::byte> out(total);
  std::memcpy(out.data(), &start, sizeof start);
  encryptor{std::move(key)}.encrypt(content_kind::vhost_content, as_text(clear),
                                    {reinterpret_cast<char*>(out.data() + sizeof start), size});
  return out;
}

bool is_encrypted_vhost_content(std::span<const std::byte> stored) noexcept {
  data_message_head head{};
  if (stored.size() < sizeof head) return false;
  std::memcpy(&head, stored.data(), sizeof head);
  return head.more_segments == 0U && head.pointer_kind == data_message_head::adjacent_list;
}

std::optional<std::vector<std::byte>> decrypt_vhost_content(broker& owner,
                                                            std::span<const std::byte> stored) {
  data_message_head head{};
  if (is_encrypted_vhost_content(stored)) std::memcpy(&head, stored.data(), sizeof head);
  const std::size_t size = head.elements.value() >> data_message_head::count_shift;
  if (size < cipher_overhead || sizeof head + size > stored.size())
    throw turn_error{"the encrypted content of a virtual host is truncated"};
  std::vector<std::byte> out(size - cipher_overhead);
  const auto decrypt = [&] {
    return owner.context().store.keys().decrypt(content_kind::vhost_content,
                                                as_text(stored.subspan(sizeof head, size)),
                                                {reinterpret_cast<char*>(out.data()), out.size()});
  };
  auto done = decrypt();
  if (!done && is_unknown_key(done.error()) && knows_all_keys(owner)) {
    done = decrypt();  // The key may have arrived meanwhile.
    if (!done && is_unknown_key(done.error())) return std::nullopt;
  }
  if (!done) throw turn_error{done.error().text};
  return out;
}

}  // namespace posthorn::gateway
