#include "broker/queues/writing/batch_encryption.hpp"

#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "persist/tables/actor_encryption.hpp"

#include <string>
#include <utility>

namespace posthorn {

data_key_ptr data_key_of(const queue_port& port) {
  const auto& keys = port.origin->node.store.keys();
  if (!keys.has_keys()) return nullptr;
  // A mailbox may write once more after its virtual host was deleted.
  const auto vhost = port.origin->vhost.lock();
  return keys.current(vhost ? std::string_view{vhost->name()} : default_key_vhost);
}

void encrypt_batch(node_context& node, write_batch& batch) {
  const auto& keys = node.store.keys();
  if (!keys.has_keys()) return;
  if (batch.with) encrypt_actor_data(keys, batch.with->writes);
  auto& own = batch.batch;
  // A batch without a sender only erases, or writes annotations back as they were stored.
  expects(batch.from != nullptr || own.appends.empty(), "only its own actor appends to a mailbox");
  auto key = batch.from ? data_key_of(*batch.from) : nullptr;
  if (!key) return;
  encryptor cipher{std::move(key)};
  for (auto& one : own.appends) {
    if (!one.message->is_encrypted()) one.message = node.ciphertexts.encrypt(one.message, cipher);
  }
  encrypt_annotations(own.counts, cipher);
  if (!own.deliveries) return;
  auto copy = std::make_shared<past_deliveries>(*own.deliveries);
  encrypt_annotations(copy->returned, cipher);
  own.deliveries = std::move(copy);
}

void decrypt_unwritten(const node_context& node, journal_batch& batch) {
  for (auto& one : batch.appends) one.message = decrypt_envelope(one.message, node.store.keys()).value();
}

envelope_ptr encrypt_transfer(node_context& node, data_key_ptr key, mailbox_id into,
                              const envelope_ptr& message) {
  encryptor cipher{std::move(key)};
  if (source_of(into) != id_source::outbox || is_outbox_for_actors(into))
    return node.ciphertexts.encrypt(message, cipher);
  // The outbox may outlive the key of its queue's virtual host. The address then shows that it can be erased.
  const auto letter = take_address(*message).value();
  return with_clear_address(letter.to, *encrypt_envelope(*letter.message, cipher));
}

deduplication_key key_to_remember(const queue_port& exchange, const seen_messages& seen,
                                  const deduplication_key& hash, std::int64_t now) {
  const auto& keys = exchange.origin->node.store.keys();
  const auto vhost = keys.has_keys() ? exchange.origin->vhost.lock() : nullptr;
  const auto key = vhost ? keys.for_lookups(vhost->name()) : nullptr;
  // A hash from before the virtual host was encrypted counts until it is forgotten.
  if (!key || seen.remembers(hash, now)) return hash;
  std::string text;
  big_endian::append(text, hash.high);
  big_endian::append(text, hash.low);
  const auto digest = key->hash(content_kind::deduplication, text);
  const auto bytes = std::as_bytes(std::span{digest});
  const deduplication_key keyed{big_endian::load<std::uint64_t>(bytes.data()),
                                big_endian::load<std::uint64_t>(&bytes[sizeof hash.high])};
  // An earlier leader may have used a key that is not active here yet.
  return keys.current(vhost->name()) || seen.remembers(keyed, now) ? keyed : hash;
}

}  // namespace posthorn
