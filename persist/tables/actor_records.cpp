#include "persist/tables/actor_records.hpp"

#include "persist/tables/actor_encryption.hpp"

namespace posthorn {

namespace {

result<void> check_size(std::span<const std::byte> value, std::string_view what, std::string_view path) {
  // Encryption adds a few bytes to a value, and to a state also its questions.
  constexpr std::size_t encryption_growth_max = std::size_t{16} << 20U;
  const auto size = value.size();
  if (size <= actor_value_size_max + (is_encrypted_value(value) ? encryption_growth_max : 0)) return {};
  return refused(std::string{what} + " of actor " + std::string{path} + " has " + std::to_string(size) +
                 " bytes; the limit is " + std::to_string(actor_value_size_max));
}

result<void> check_state(const state_write& write) {
  if (auto r = check_actor_path(write.now.path); !r) return r;
  if (write.now.mailbox == mailbox_id{}) return refused("actor " + write.now.path + " has no mailbox");
  return check_size(write.now.state, "the state", write.now.path);
}

result<void> check_timer(const timer_write& write) {
  const auto& t = write.timer;
  if (auto r = check_actor_path(t.path); !r) return r;
  if ((t.name.empty() && !write.cancel) || t.name.size() > timer_name_size_max) {
    return refused("a timer of actor " + t.path + " has a name of " + std::to_string(t.name.size()) +
                   " bytes; it must have 1 to " + std::to_string(timer_name_size_max));
  }
  if (write.cancel) return {};
  if (t.due < 0 || t.period < 0) {
    return refused("timer " + t.name + " of actor " + t.path +
                   " is due before 1970, or has a negative period");
  }
  if (!t.message) return {};
  const auto body = t.message->body();
  return check_size(is_encrypted_value(body) ? body : t.message->bytes(), "the message of a timer", t.path);
}

result<void> check_entry(const entry_write& write) {
  // LMDB takes keys of 511 bytes. The key of an index row contains the value.
  constexpr std::size_t stored_key_size_max = 505;
  if (auto r = check_actor_path(write.path); !r) return r;
  const auto& [key, value] = write.entry;
  const bool is_index = key.starts_with(actor_entry::index_tag);
  if (write.what > entry_write::action::erase_prefix ||
      (key.empty() && write.what != entry_write::action::erase_prefix) ||
      (is_index && value.size() > actor_entry::key_size_max) ||
      write.path.size() + key.size() + (is_index ? value.size() : 0) > stored_key_size_max)
    return refused("an entry of actor " + write.path + " has an invalid key");
  return check_size(value, "an entry", write.path);
}

}  // namespace

std::size_t actor_state::footprint() const noexcept {
  auto size = sizeof(actor_state) + path.size() + state.size();
  for (const auto& question : questions) size += sizeof(std::string) + question.size();
  return size;
}

result<void> check_actor_path(std::string_view path) {
  if (path.empty()) return refused("an actor's path is empty");
  if (path.size() > actor_path_size_max) {
    return refused("an actor's path has " + std::to_string(path.size()) + " bytes; the limit is " +
                   std::to_string(actor_path_size_max) + ": " + std::string{path.substr(0, 60)} + "...");
  }
  if (path.find('\0') != std::string_view::npos) return refused("an actor's path contains a zero byte");
  return {};
}

result<void> check(const atomic_writes& writes) {
  for (const auto& t : writes.transfers) {
    if (t.to == mailbox_id{} || !t.message) return refused("a transfer has no mailbox or no message");
  }
  for (const auto& s : writes.states) {
    if (auto r = check_state(s); !r) return r;
  }
  for (const auto& t : writes.timers) {
    if (auto r = check_timer(t); !r) return r;
  }
  for (const auto& e : writes.events) {
    if (auto r = check_actor_path(e.path); !r) return r;
    if (auto r = check_size(e.bytes, "an event", e.path); !r) return r;
  }
  for (const auto& [path, number] : writes.prune_events) {
    if (auto r = check_actor_path(path); !r) return r;
  }
  for (const auto& e : writes.entries) {
    if (auto r = check_entry(e); !r) return r;
  }
  for (const auto& log : writes.logs) {
    for (const auto& one : log.appends) {
      if (!one.batch.bytes) return refused("an append to a segment has no batch");
    }
  }
  for (const auto& u : writes.uses) {
    if (auto r = check_actor_path(u.path); !r) return r;
    if (u.mailbox == mailbox_id{}) return refused("actor " + u.path + " has no mailbox");
  }
  return {};
}

}  // namespace posthorn
