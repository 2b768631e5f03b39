#include "persist/tables/actor_tables.hpp"

#include "persist/lmdb/flat_message.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/schema.capnp.h"

#include <algorithm>
#include <limits>
#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t number_size = 8;

capnp::Data::Reader as_data(std::span<const std::byte> bytes) noexcept {
  return {reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()};
}
std::span<const std::byte> as_span(capnp::Data::Reader data) noexcept {
  return {reinterpret_cast<const std::byte*>(data.begin()), data.size()};
}

void append_number(std::string& key, std::uint64_t number) {
  char octets[number_size];
  big_endian::store(octets, number);
  key.append(octets, number_size);
}

// "path\0rest" in two; nothing if it is not that.
std::optional<std::pair<std::string_view, std::string_view>> split(std::string_view key) noexcept {
  const auto end = key.find('\0');
  if (end == std::string_view::npos || end == 0) return std::nullopt;
  return std::pair{key.substr(0, end), key.substr(end + 1)};
}

bool starts_with(std::span<const std::byte> key, std::string_view prefix) noexcept {
  return as_text(key).starts_with(prefix);
}

result<void> put_plain(write_transaction& txn, table_id table, std::span<const std::byte> key,
                       std::span<const std::byte> bytes) {
  const auto buffer = txn.reserve(table, key, record::header_size + bytes.size());
  if (!buffer) return buffer.error();
  write_record(*buffer, {0, bytes}, seed_of_key(key));
  return {};
}

// A damaged state does not say which mailbox its actor has, so the whole table is searched.
result<void> erase_mailbox_owner(write_transaction& txn, table_id actors, std::string_view path) {
  auto c = cursor::open(txn.handle(), actors);
  if (!c) return c.error();
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    const auto owner = read_actor_record((*item)->key, (*item)->value);
    if (!owner) return owner.error();
    if (*owner == path) return c->erase();
  }
  if (!item) return item.error();
  return {};
}

}  // namespace

std::string actor_keys::timer(std::int64_t due, std::string_view path, std::string_view name) {
  std::string key;
  key.reserve(number_size + path.size() + 1 + name.size());
  append_number(key, static_cast<std::uint64_t>(due));
  key += path;
  key += '\0';
  key += name;
  return key;
}

std::string actor_keys::event(std::string_view path, std::uint64_t number) {
  std::string key;
  key.reserve(path.size() + 1 + number_size);
  key += path;
  key += '\0';
  append_number(key, number);
  return key;
}

// --- values -------------------------------------------------------------------------------------------------------

result<actor_state> read_state_record(std::span<const std::byte> key, std::span<const std::byte> value) {
  const auto bytes = read_plain_record(value, seed_of_key(key));
  if (!bytes) return bytes.error();
  return read_flat<wire::StateRecord>(*bytes, "a state", [&](const wire::StateRecord::Reader& fields) {
    const auto state = as_span(fields.getState());
    std::vector<std::string> questions;
    for (const auto question : fields.getQuestions())
      questions.emplace_back(question.cStr(), question.size());
    return actor_state{std::string{as_text(key)}, {fields.getMailbox()},
                       {fields.getUsed()},        fields.getSchemaVersion(),
                       fields.getTurn(),          {state.begin(), state.end()},
                       fields.getLastEvent(),     fields.getType(),
                       std::move(questions),      static_cast<actor_life>(fields.getLife())};
  });
}

result<mailbox_owner> read_owner_record(std::span<const std::byte> key, std::span<const std::byte> value) {
  if (key.size() != number_size) return corrupted("the mailbox of an actor has an invalid size");
  const auto bytes = read_plain_record(value, seed_of_key(key));
  if (!bytes) return bytes.error();
  const auto parts = split(as_text(*bytes));
  if (!parts) return mailbox_owner{std::string{as_text(*bytes)}, {}};
  if (parts->second.size() != number_size) {
    return corrupted("the position in an actor's mailbox has an invalid size");
  }
  return mailbox_owner{std::string{parts->first}, {id_key::read(as_key(parts->second))}};
}

result<std::string> read_actor_record(std::span<const std::byte> key, std::span<const std::byte> value) {
  auto owner = read_owner_record(key, value);
  if (!owner) return owner.error();
  return std::move(owner->path);
}

result<timer_record> read_timer_record(std::span<const std::byte> key, std::span<const std::byte> value) {
  const auto bytes = read_plain_record(value, seed_of_key(key));
  if (!bytes) return bytes.error();
  if (key.size() <= number_size) return corrupted("a timer has an invalid key");
  const auto names = split(as_text(key).substr(number_size));
  if (!names) return corrupted("a timer has an invalid key");
  timer_record out{std::string{names->first}, std::string{names->second},
                   static_cast<std::int64_t>(id_key::read(key)), 0, nullptr};
  result<envelope_ptr> message{envelope_ptr{}};
  const auto read =
      read_flat<wire::TimerRecord>(*bytes, "a timer", [&](const wire::TimerRecord::Reader& fields) {
        const auto stored = as_span(fields.getMessage());
        if (!stored.empty()) message = envelope::read(stored);
        return fields.getPeriod();
      });
  if (!read) return read.error();
  if (!message) return message.error();
  out.period = *read;
  out.message = std::move(*message);
  return out;
}

result<std::int64_t> read_timer_index(std::span<const std::byte> key, std::span<const std::byte> value) {
  const auto bytes = read_plain_record(value, seed_of_key(key));
  if (!bytes) return bytes.error();
  if (bytes->size() != number_size) return corrupted("an entry of the timers' index has an invalid size");
  return static_cast<std::int64_t>(id_key::read(*bytes));
}

result<actor_event> read_event_record(std::span<const std::byte> key, std::span<const std::byte> value) {
  const auto bytes = read_plain_record(value, seed_of_key(key));
  if (!bytes) return bytes.error();
  const auto parts = split(as_text(key));
  if (!parts || parts->second.size() != number_size) return corrupted("an event has an invalid key");
  return actor_event{std::string{parts->first}, id_key::read(as_key(parts->second)),
                     std::vector<std::byte>{bytes->begin(), bytes->end()}};
}

// --- writing ------------------------------------------------------------------------------------------------------

result<void> actor_tables::open(const write_transaction& txn) {
  for (const auto& [name, id] :
       {std::pair{"actors", &actors_}, std::pair{"state", &state_}, std::pair{"timers", &timers_},
        std::pair{"timer_names", &timer_names_}, std::pair{"history", &history_}}) {
    if (auto r = check_lmdb(mdb_dbi_open(txn.handle(), name, MDB_CREATE, id), "opening a table"); !r)
      return r;
  }
  return entries_.open(txn);
}

result<void> actor_tables::write(write_transaction& txn, const atomic_writes& writes) const {
  for (const auto& s : writes.states) {
    if (!s.forget) continue;
    if (auto r = forget(txn, s.now); !r) return r;
  }
  for (const auto& s : writes.states) {
    if (s.forget) continue;
    if (auto r = put_state(txn, s.now); !r) return r;
  }
  if (auto r = write_timers_and_events(txn, writes, {}); !r) return r;
  for (const auto& u : writes.uses) {
    if (auto r = put_use(txn, u); !r) return r;
  }
  return {};
}

result<void> actor_tables::overwrite(write_transaction& txn, const atomic_writes& writes,
                                     const replaced_records& skipped) const {
  for (const auto& s : writes.states) {
    if (!s.forget) continue;
    if (auto r = erase(txn, s.now.path); !r) return r;
  }
  for (const auto& s : writes.states) {
    if (s.forget || skipped.contains(s)) continue;
    if (auto r = take_mailbox(txn, s.now); !r) return r;
    if (auto r = put_state_record(txn, s.now); !r) return r;
  }
  for (const auto& u : writes.uses) {
    if (auto r = put_use(txn, u); !r && r.error().code != errc::refused) return r;
  }
  return write_timers_and_events(txn, writes, skipped);
}

result<void> actor_tables::erase(write_transaction& txn, std::string_view path, std::uint64_t first,
                                 std::uint64_t last) const {
  if (first == 0) {
    if (auto r = erase_state(txn, path); !r) return r;
    if (auto r = cancel_timers(txn, path); !r) return r;
    if (auto r = entries_.erase(txn, {path}); !r) return r;
  }
  return prune_events(txn, path, last, first);
}

result<void> actor_tables::erase_state(write_transaction& txn, std::string_view path) const {
  const auto present = state_of(txn.handle(), path);
  if (!present && present.error().code == errc::corrupted) {
    if (auto r = erase_mailbox_owner(txn, actors_, path); !r) return r;
    return txn.erase(state_, as_key(path));
  }
  if (!present) return present.error();
  if (!*present) return {};
  if (auto r = txn.erase(actors_, id_key{(*present)->mailbox.value}); !r) return r;
  return txn.erase(state_, as_key(path));
}

result<void> actor_tables::write_timers_and_events(write_transaction& txn, const atomic_writes& writes,
                                                   const replaced_records& skipped) const {
  for (const auto& t : writes.timers) {
    if (skipped.contains(t)) continue;
    const auto done = !t.cancel              ? set_timer(txn, t.timer)
                      : t.timer.name.empty() ? cancel_timers(txn, t.timer.path)
                                             : cancel_timer(txn, t.timer.path, t.timer.name);
    if (!done) return done;
  }
  for (const auto& e : writes.entries) {
    if (skipped.contains(e)) continue;
    if (auto r = entries_.write(txn, e); !r) return r;
  }
  for (const auto& e : writes.events) {
    if (auto r = append_event(txn, e.path, e.number, e.bytes); !r) return r;
  }
  for (const auto& [path, last] : writes.prune_events) {
    if (auto r = prune_events(txn, path, last); !r) return r;
  }
  return {};
}

result<void> actor_tables::put_state(write_transaction& txn, const actor_state& now) const {
  if (auto r = claim_mailbox(txn, now); !r) return r;
  return put_state_record(txn, now);
}

result<void> actor_tables::put_state_record(write_transaction& txn, const actor_state& now) const {
  expects(!now.path.empty() && now.mailbox != mailbox_id{}, "a state has a path and a mailbox");
  std::size_t size = now.state.size();
  for (const auto& question : now.questions) size += question.size() + 16;
  return put_flat<wire::StateRecord>(
      txn, state_, as_key(now.path), size, [&](wire::StateRecord::Builder fields) {
        fields.setMailbox(now.mailbox.value);
        fields.setUsed(now.used.value);
        fields.setSchemaVersion(now.schema_version);
        fields.setTurn(now.turn);
        fields.setState(as_data(now.state));
        fields.setLastEvent(now.last_event);
        fields.setType(now.type);
        fields.setLife(static_cast<std::uint8_t>(now.life));
        if (now.questions.empty()) return;
        auto questions = fields.initQuestions(static_cast<unsigned>(now.questions.size()));
        for (unsigned n = 0; n < questions.size(); ++n) questions.set(n, now.questions[n].c_str());
      });
}

// Only an actor's first turn writes here; for all others it is a look.
result<void> actor_tables::claim_mailbox(write_transaction& txn, const actor_state& now) const {
  const auto holder = path_of(txn.handle(), now.mailbox);
  if (!holder) return holder.error();
  if (*holder) {
    if (**holder == now.path) return {};
    return refused("mailbox " + std::to_string(now.mailbox.value) + " belongs to actor " + **holder +
                   " and cannot be given to " + now.path);
  }
  const auto before = state_of(txn.handle(), now.path);
  if (!before) return before.error();
  if (*before) {
    return refused("actor " + now.path + " has mailbox " + std::to_string((*before)->mailbox.value) +
                   " and cannot get mailbox " + std::to_string(now.mailbox.value));
  }
  return put_plain(txn, actors_, id_key{now.mailbox.value}, as_key(now.path));
}

// Unlike `claim_mailbox`, it erases any state that has the mailbox or the path, but not both.
result<void> actor_tables::take_mailbox(write_transaction& txn, const actor_state& now) const {
  const auto holder = path_of(txn.handle(), now.mailbox);
  if (!holder) return holder.error();
  if (*holder == now.path) return {};
  if (auto r = *holder ? erase_state(txn, **holder) : result<void>{}; !r) return r;
  if (auto r = erase_state(txn, now.path); !r) return r;
  // If the tables contradict each other, the former holder still has the mailbox.
  if (*holder) return claim_mailbox(txn, now);
  return put_plain(txn, actors_, id_key{now.mailbox.value}, as_key(now.path));
}

result<void> actor_tables::put_use(write_transaction& txn, const mailbox_use& use) const {
  const auto holder = owner_of(txn.handle(), use.mailbox);
  if (!holder) return holder.error();
  if (!*holder || (*holder)->path != use.path) {
    return refused("mailbox " + std::to_string(use.mailbox.value) + " is not that of actor " + use.path);
  }
  // Written again, it must not step back.
  if (use.used <= (*holder)->used) return {};
  return put_plain(txn, actors_, id_key{use.mailbox.value},
                   as_key(actor_keys::event(use.path, use.used.value)));
}

result<void> actor_tables::forget(write_transaction& txn, const actor_state& gone) const {
  const auto holder = path_of(txn.handle(), gone.mailbox);
  if (!holder) return holder.error();
  if (*holder && **holder == gone.path) {
    if (auto r = txn.erase(actors_, id_key{gone.mailbox.value}); !r) return r;
  }
  const auto present = state_of(txn.handle(), gone.path);
  if (!present) return present.error();
  // Written again after it was forgotten and made anew: the new one stays.
  if (*present && (*present)->mailbox != gone.mailbox) return {};
  if (auto r = txn.erase(state_, as_key(gone.path)); !r) return r;
  if (auto r = cancel_timers(txn, gone.path); !r) return r;
  if (auto r = entries_.erase(txn, {gone.path}); !r) return r;
  return prune_events(txn, gone.path, std::numeric_limits<std::uint64_t>::max());
}

result<void> actor_tables::set_timer(write_transaction& txn, const timer_record& timer) const {
  expects(!timer.path.empty(), "a timer belongs to an actor");
  if (auto r = cancel_timer(txn, timer.path, timer.name); !r) return r;
  const auto message = timer.message ? timer.message->bytes() : std::span<const std::byte>{};
  auto put =
      put_flat<wire::TimerRecord>(txn, timers_, as_key(actor_keys::timer(timer.due, timer.path, timer.name)),
                                  message.size(), [&](wire::TimerRecord::Builder fields) {
                                    fields.setPeriod(timer.period);
                                    if (!message.empty()) fields.setMessage(as_data(message));
                                  });
  if (!put) return put;
  return put_plain(txn, timer_names_, as_key(name_key(timer.path, timer.name)),
                   id_key{static_cast<std::uint64_t>(timer.due)});
}

result<void> actor_tables::cancel_timer(write_transaction& txn, std::string_view path,
                                        std::string_view name) const {
  const auto index_key = name_key(path, name);
  const auto found = find(txn.handle(), timer_names_, as_key(index_key));
  if (!found) return found.error();
  if (!*found) return {};
  const auto due = read_timer_index(as_key(index_key), **found);
  if (!due) return due.error();
  if (auto r = txn.erase(timers_, as_key(actor_keys::timer(*due, path, name))); !r) return r;
  return txn.erase(timer_names_, as_key(index_key));
}

result<void> actor_tables::cancel_timers(write_transaction& txn, std::string_view path) const {
  const auto prefix = name_key(path, "");
  auto c = cursor::open(txn.handle(), timer_names_);
  if (!c) return c.error();
  auto item = c->seek(as_key(prefix));
  for (; item && *item && starts_with((*item)->key, prefix); item = c->next()) {
    const auto due = read_timer_index((*item)->key, (*item)->value);
    if (!due) return due.error();
    const auto name = as_text((*item)->key).substr(prefix.size());
    if (auto r = txn.erase(timers_, as_key(actor_keys::timer(*due, path, name))); !r) return r;
    if (auto r = c->erase(); !r) return r;
  }
  if (!item) return item.error();
  return {};
}

result<void> actor_tables::append_event(write_transaction& txn, std::string_view path, std::uint64_t number,
                                        std::span<const std::byte> bytes) const {
  expects(!path.empty(), "an event belongs to an actor");
  return put_plain(txn, history_, as_key(actor_keys::event(path, number)), bytes);
}

result<void> actor_tables::prune_events(write_transaction& txn, std::string_view path, std::uint64_t last,
                                        std::uint64_t first) const {
  const auto end = actor_keys::event(path, last);
  auto c = cursor::open(txn.handle(), history_);
  if (!c) return c.error();
  auto item = c->seek(as_key(actor_keys::event(path, first)));
  // The keys up to the last one are all of this path: they begin with it and its zero octet.
  for (; item && *item && as_text((*item)->key) <= end; item = c->next()) {
    if (auto r = c->erase(); !r) return r;
  }
  if (!item) return item.error();
  return {};
}

// --- reading ------------------------------------------------------------------------------------------------------

result<std::optional<mailbox_owner>> actor_tables::owner_of(MDB_txn* txn, mailbox_id mailbox) const {
  const id_key key{mailbox.value};
  const auto found = find(txn, actors_, key);
  if (!found) return found.error();
  if (!*found) return std::optional<mailbox_owner>{};
  auto owner = read_owner_record(key, **found);
  if (!owner) {
    return corrupted_by("the actor of mailbox " + std::to_string(mailbox.value) + ": ", owner.error());
  }
  return std::optional{std::move(*owner)};
}

result<std::optional<std::string>> actor_tables::path_of(MDB_txn* txn, mailbox_id mailbox) const {
  auto owner = owner_of(txn, mailbox);
  if (!owner) return owner.error();
  if (!*owner) return std::optional<std::string>{};
  return std::optional{std::move((*owner)->path)};
}

bool actor_tables::are_unused(MDB_txn* txn, std::string_view path, mailbox_id mailbox) const noexcept {
  return lacks_key(txn, actors_, id_key{mailbox.value}) && lacks_key(txn, state_, as_key(path));
}

result<mailbox_id> actor_tables::last_mailbox(MDB_txn* txn, mailbox_id end) const {
  auto c = cursor::open(txn, actors_);
  if (!c) return c.error();
  auto item = c->seek(id_key{end.value});
  if (item) item = *item ? c->previous() : c->last();
  if (!item) return item.error();
  if (!*item) return mailbox_id{};
  if ((*item)->key.size() != number_size) return corrupted("the mailbox of an actor has an invalid size");
  return mailbox_id{id_key::read((*item)->key)};
}

result<std::optional<actor_state>> actor_tables::state_of(MDB_txn* txn, std::string_view path) const {
  if (auto r = check_actor_path(path); !r) return r.error();
  const auto found = find(txn, state_, as_key(path));
  if (!found) return found.error();
  if (!*found) return std::optional<actor_state>{};
  auto state = read_state_record(as_key(path), **found);
  if (!state) return corrupted_by("the state of actor " + std::string{path} + ": ", state.error());
  const auto owner = owner_of(txn, state->mailbox);
  if (!owner) return owner.error();
  if (*owner && (*owner)->path == path) state->used = std::max(state->used, (*owner)->used);
  return std::optional{std::move(*state)};
}

result<std::vector<std::string>> actor_tables::paths(MDB_txn* txn, std::string_view prefix,
                                                     std::string_view after, std::size_t count_max) const {
  std::vector<std::string> out;
  auto c = cursor::open(txn, state_);
  if (!c) return c.error();
  auto item = c->seek(as_key(std::max(prefix, after)));
  for (; item && *item && starts_with((*item)->key, prefix) && out.size() < count_max; item = c->next()) {
    if (const auto path = as_text((*item)->key); path != after) out.emplace_back(path);
  }
  if (!item) return item.error();
  return out;
}

result<std::vector<std::string>> actor_tables::select(MDB_txn* txn, const actor_selection& which) const {
  // A forgotten actor has no state, and its senders take less than this. Larger records need not be read.
  constexpr std::size_t forgotten_size_max = std::size_t{512} << 10U;
  if (!which.index.empty()) return entries_.paths_in_index(txn, which);
  std::vector<std::string> out;
  auto c = cursor::open(txn, state_);
  if (!c) return c.error();
  auto item = c->seek(as_key(std::max(which.prefix, which.after)));
  for (; item && *item && starts_with((*item)->key, which.prefix) && out.size() < which.count_max;
       item = c->next()) {
    const auto path = as_text((*item)->key);
    if (path == which.after || (which.accepts && !which.accepts(path))) continue;
    if ((*item)->value.size() <= forgotten_size_max) {
      // An actor with a damaged state is listed, so that an operator finds it.
      const auto state = read_state_record((*item)->key, (*item)->value);
      if (state && state->life == actor_life::forgotten) continue;
    }
    out.emplace_back(path);
  }
  if (!item) return item.error();
  return out;
}

result<bool> actor_tables::has_timer(MDB_txn* txn, std::string_view path, std::string_view name) const {
  const auto key = name_key(path, name);
  const auto found = find(txn, timer_names_, as_key(key));
  if (!found) return found.error();
  if (!*found) return false;
  if (const auto due = read_timer_index(as_key(key), **found); !due) return due.error();
  return true;
}

result<std::optional<actor_state>> actor_tables::actor_of(MDB_txn* txn, mailbox_id mailbox) const {
  const auto path = path_of(txn, mailbox);
  if (!path) return path.error();
  if (!*path) return std::optional<actor_state>{};
  auto state = state_of(txn, **path);
  if (state && (!*state || (*state)->mailbox != mailbox)) {
    return corrupted("mailbox " + std::to_string(mailbox.value) + " belongs to actor " + **path +
                     (*state ? ", whose state names another one" : ", which has no state"));
  }
  return state;
}

result<std::vector<timer_record>> actor_tables::timers_due(MDB_txn* txn, std::int64_t until,
                                                           std::size_t count_max, std::int64_t from,
                                                           std::string_view from_path) const {
  std::vector<timer_record> out;
  auto c = cursor::open(txn, timers_);
  if (!c) return c.error();
  auto item = c->seek(as_key(actor_keys::timer(from, from_path, {})));
  for (; item && *item && out.size() < count_max; item = c->next()) {
    auto timer = read_timer_record((*item)->key, (*item)->value);
    if (!timer) return timer.error();
    if (timer->due > until) break;
    out.push_back(std::move(*timer));
  }
  if (!item) return item.error();
  return out;
}

result<std::vector<timer_record>> actor_tables::timers_of(MDB_txn* txn, std::string_view path,
                                                          std::size_t count_max) const {
  if (auto r = check_actor_path(path); !r) return r.error();
  std::vector<timer_record> out;
  const auto prefix = name_key(path, "");
  auto c = cursor::open(txn, timer_names_);
  if (!c) return c.error();
  auto item = c->seek(as_key(prefix));
  for (; item && *item && starts_with((*item)->key, prefix) && out.size() < count_max; item = c->next()) {
    const auto due = read_timer_index((*item)->key, (*item)->value);
    if (!due) return due.error();
    const auto key = actor_keys::timer(*due, path, as_text((*item)->key).substr(prefix.size()));
    const auto found = find(txn, timers_, as_key(key));
    if (!found) return found.error();
    if (!*found) return corrupted("a timer of " + std::string{path} + " is only in the index");
    auto timer = read_timer_record(as_key(key), **found);
    if (!timer) return timer.error();
    out.push_back(std::move(*timer));
  }
  if (!item) return item.error();
  return out;
}

result<std::optional<std::int64_t>> actor_tables::next_timer_due(MDB_txn* txn, std::int64_t after) const {
  auto c = cursor::open(txn, timers_);
  if (!c) return c.error();
  const auto item = after < 0 ? c->first() : c->seek(id_key{static_cast<std::uint64_t>(after) + 1});
  if (!item) return item.error();
  if (!*item) return std::optional<std::int64_t>{};
  if ((*item)->key.size() <= number_size) return corrupted("a timer has an invalid key");
  return std::optional{static_cast<std::int64_t>(id_key::read((*item)->key))};
}

result<std::vector<actor_event>> actor_tables::history(MDB_txn* txn, std::string_view path,
                                                       std::uint64_t from, std::size_t count_max) const {
  if (auto r = check_actor_path(path); !r) return r.error();
  std::vector<actor_event> out;
  const auto prefix = name_key(path, "");
  auto c = cursor::open(txn, history_);
  if (!c) return c.error();
  auto item = c->seek(as_key(actor_keys::event(path, from)));
  for (; item && *item && starts_with((*item)->key, prefix) && out.size() < count_max; item = c->next()) {
    auto event = read_event_record((*item)->key, (*item)->value);
    if (!event) return corrupted_by("an event of actor " + std::string{path} + ": ", event.error());
    out.push_back(std::move(*event));
  }
  if (!item) return item.error();
  return out;
}

}  // namespace posthorn
