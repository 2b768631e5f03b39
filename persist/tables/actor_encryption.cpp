#include "persist/tables/actor_encryption.hpp"

#include "base/key_ring.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/tables/tree_events.hpp"

#include <algorithm>

namespace posthorn {

namespace {

constexpr std::size_t encrypted_value_overhead = encrypted_value_prefix.size() + cipher_overhead;

std::span<char> writable_chars(std::vector<std::byte>& bytes) noexcept {
  return {reinterpret_cast<char*>(bytes.data()), bytes.size()};
}

data_key_ptr key_of_actors(const key_ring& keys) {
  return keys.has_keys() ? keys.current(default_key_vhost) : nullptr;
}

std::vector<std::byte> encrypted_value(encryptor& cipher, content_kind kind,
                                       std::span<const std::byte> value) {
  std::vector<std::byte> out(encrypted_value_overhead + value.size());
  const auto chars = writable_chars(out);
  std::copy(encrypted_value_prefix.begin(), encrypted_value_prefix.end(), chars.begin());
  cipher.encrypt(kind, as_text(value), chars.subspan(encrypted_value_prefix.size()));
  return out;
}

result<std::vector<std::byte>> decrypted_value(const key_ring& keys, content_kind kind,
                                               std::span<const std::byte> stored) {
  if (stored.size() < encrypted_value_overhead) return corrupted("an encrypted value is too short");
  std::vector<std::byte> out(stored.size() - encrypted_value_overhead);
  const auto ciphertext = as_text(stored).substr(encrypted_value_prefix.size());
  if (auto r = keys.decrypt(kind, ciphertext, writable_chars(out)); !r) return r.error();
  return out;
}

void encrypt_value(encryptor& cipher, content_kind kind, std::vector<std::byte>& value) {
  if (!value.empty() && !is_encrypted_value(value)) value = encrypted_value(cipher, kind, value);
}

result<void> decrypt_value(const key_ring& keys, content_kind kind, std::vector<std::byte>& value) {
  if (!is_encrypted_value(value)) return {};
  auto clear = decrypted_value(keys, kind, value);
  if (!clear) return clear.error();
  value = std::move(*clear);
  return {};
}

// The plaintext has the state and then each question, every one after its size.
void encrypt_state(encryptor& cipher, actor_state& now) {
  if (is_encrypted_value(now.state) || (now.state.empty() && now.questions.empty())) return;
  std::string parts;
  parts.reserve(now.footprint());
  const auto add = [&parts](std::string_view part) {
    big_endian::append(parts, static_cast<std::uint32_t>(part.size()));
    parts += part;
  };
  add(as_text(now.state));
  for (const auto& question : now.questions) add(question);
  now.state = encrypted_value(cipher, content_kind::actor_state, as_key(parts));
  now.questions.clear();
}

bool is_hashed_entry(const actor_entry& entry) noexcept {
  return entry.key.starts_with(actor_entry::index_tag);
}

// A clear message of a timer has properties, since they name its type.
bool is_encrypted_timer(const timer_record& timer) noexcept {
  return timer.message && timer.message->properties().empty() && is_encrypted_value(timer.message->body());
}

void encrypt_timer(encryptor& cipher, timer_record& timer) {
  if (!timer.message || is_encrypted_timer(timer)) return;
  timer.message = make_envelope("", "", {}, /*persistent=*/true,
                                encrypted_value(cipher, content_kind::actor_timer, timer.message->bytes()));
}

// `scope` and `name` contain no zero byte, so different arguments give different inputs.
std::optional<std::string> hashed_actor_value(const key_ring& keys, std::string_view scope,
                                              std::string_view name, std::string_view value) {
  const auto key = keys.for_lookups(default_key_vhost);
  if (!key) return std::nullopt;
  const auto hash = key->hash(content_kind::actor_index, name_key(name_key(scope, name), value));
  return std::string{as_text(std::as_bytes(std::span{hash}))};
}

}  // namespace

void encrypt_actor_data(const key_ring& keys, atomic_writes& writes) {
  auto key = writes.has_turn() || !writes.timers.empty() ? key_of_actors(keys) : nullptr;
  if (!key) return;
  encryptor cipher{std::move(key)};
  for (auto& one : writes.states) encrypt_state(cipher, one.now);
  for (auto& one : writes.events) encrypt_value(cipher, content_kind::actor_event, one.bytes);
  for (auto& one : writes.timers) encrypt_timer(cipher, one.timer);
  for (auto& one : writes.entries) {
    if (!is_hashed_entry(one.entry)) encrypt_value(cipher, content_kind::actor_entry, one.entry.value);
  }
}

std::vector<tree_event> with_encrypted_reasons(const key_ring& keys, std::span<const tree_event> events) {
  if (events.empty()) return {};
  const auto key = key_of_actors(keys);
  std::vector<tree_event> out{events.begin(), events.end()};
  for (auto& one : out) {
    one.reason.resize(std::min(one.reason.size(), event_reason_size_max));
    // A reason may be any string, but must not pass for an encrypted one.
    if (is_encrypted_value(as_key(one.reason))) one.reason.front() = '?';
    if (!key || one.reason.empty()) continue;
    encryptor cipher{key};
    one.reason = as_text(encrypted_value(cipher, content_kind::failure_reason, as_key(one.reason)));
  }
  return out;
}

result<void> decrypt_record(const key_ring& keys, actor_state& state) {
  constexpr std::size_t size_size = sizeof(std::uint32_t);
  if (!is_encrypted_value(state.state)) return {};
  const auto parts = decrypted_value(keys, content_kind::actor_state, state.state);
  if (!parts) return parts.error();
  std::span<const std::byte> rest{*parts};
  for (bool is_first = true; is_first || !rest.empty(); is_first = false) {
    if (rest.size() < size_size || big_endian::load<std::uint32_t>(rest.data()) > rest.size() - size_size)
      return corrupted("an encrypted state is truncated");
    const auto part = rest.subspan(size_size, big_endian::load<std::uint32_t>(rest.data()));
    rest = rest.subspan(size_size + part.size());
    if (is_first) {
      state.state.assign(part.begin(), part.end());
    } else {
      state.questions.emplace_back(as_text(part));
    }
  }
  return {};
}

result<void> decrypt_record(const key_ring& keys, actor_event& event) {
  return decrypt_value(keys, content_kind::actor_event, event.bytes);
}

result<void> decrypt_record(const key_ring& keys, actor_entry& entry) {
  if (is_hashed_entry(entry)) return {};
  return decrypt_value(keys, content_kind::actor_entry, entry.value);
}

result<void> decrypt_record(const key_ring& keys, timer_record& timer) {
  if (!is_encrypted_timer(timer)) return {};
  const auto clear = decrypted_value(keys, content_kind::actor_timer, timer.message->body());
  if (!clear) return clear.error();
  auto message = envelope::read(*clear);
  if (!message) return message.error();
  timer.message = std::move(*message);
  return {};
}

result<void> decrypt_record(const key_ring& keys, tree_event& event) {
  if (!is_encrypted_value(as_key(event.reason))) return {};
  const auto clear = decrypted_value(keys, content_kind::failure_reason, as_key(event.reason));
  if (!clear) return clear.error();
  event.reason = as_text(*clear);
  return {};
}

std::optional<std::string> hashed_index_value(const key_ring& keys, std::string_view path,
                                              std::string_view index, std::string_view value) {
  return hashed_actor_value(keys, path.substr(0, path.rfind('/')), index, value);
}

std::optional<std::string> hashed_request_key(const key_ring& keys, std::string_view path,
                                              std::string_view key) {
  return hashed_actor_value(keys, path, "", key);
}

}  // namespace posthorn
