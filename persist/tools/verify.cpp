#include "persist/tools/verify.hpp"

#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "mailbox/queue/transaction_records.hpp"
#include "persist/lmdb/directory_lock.hpp"
#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/page_check.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/lmdb/trial_read.hpp"
#include "persist/segments/segment_scan.hpp"
#include "persist/store/commit_log.hpp"
#include "persist/store/recent_actors.hpp"
#include "persist/store/recent_changes.hpp"
#include "persist/tables/access_table.hpp"
#include "persist/tables/actor_encryption.hpp"
#include "persist/tables/actor_tables.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tables/kept_clock.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/name_rows.hpp"
#include "persist/tables/past_deliveries_table.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/receipt_table.hpp"
#include "persist/tables/replica_tables.hpp"
#include "persist/tables/seen_table.hpp"
#include "persist/tables/shared_bodies.hpp"
#include "persist/tables/store_tables.hpp"
#include "persist/tables/stored_keys.hpp"
#include "persist/tables/stream_spans.hpp"
#include "persist/tables/trash_table.hpp"
#include "persist/tables/tree_events.hpp"

#include <algorithm>
#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t problems_listed_max = 100;

class verifier {
public:
  using progress = std::function<void(std::uint64_t, std::uint64_t)>;

  verifier(MDB_txn* txn, const std::filesystem::path& directory, const progress& on_progress,
           const key_ring* keys)
      : txn_{txn}, directory_{directory}, on_progress_{on_progress}, keys_{keys} {}

  verify_report run() {
    if (on_progress_) all_ = count_records();
    read_version();
    read_erasures();
    read_definitions("exchanges", report_.exchanges, [this](std::uint64_t, auto bytes) -> result<void> {
      const auto made = decode_exchange(bytes);
      if (!made) return made.error();
      if (made->second.id.value != 0) mailboxes_.insert(made->second.id);
      return {};
    });
    read_definitions("queues", report_.queues, [this](std::uint64_t id, auto bytes) -> result<void> {
      const auto made = decode_queue(bytes);
      if (!made) return made.error();
      mailboxes_.insert({id});
      queues_.insert({id});
      return {};
    });
    read_definitions("bindings", report_.bindings, [](std::uint64_t, auto bytes) -> result<void> {
      const auto made = decode_binding(bytes);
      if (!made) return made.error();
      return {};
    });
    read_log_file();
    read_actors();
    read_timers();
    read_histories();
    read_entries();
    read_tree_events();
    read_access();
    read_seen();
    read_deliveries();
    read_bin();
    read_receipts();
    read_replicas();
    read_messages();
    read_stream_spans();
    compare_references();
    read_segments();
    return std::move(report_);
  }

private:
  // A table of its own has the names of all others.
  std::uint64_t count_records() {
    MDB_dbi names = 0;
    if (mdb_dbi_open(txn_, nullptr, 0, &names) != MDB_SUCCESS) return 0;
    auto c = cursor::open(txn_, names);
    if (!c) return 0;
    std::uint64_t out = 0;
    for (auto item = c->first(); item && *item; item = c->next()) {
      MDB_dbi table = 0;
      MDB_stat size{};
      const std::string name{as_text((*item)->key)};
      if (mdb_dbi_open(txn_, name.c_str(), 0, &table) == MDB_SUCCESS &&
          mdb_stat(txn_, table, &size) == MDB_SUCCESS) {
        out += size.ms_entries;
      }
    }
    return out;
  }

  void count_one() {
    constexpr std::uint64_t look_every = 1024;
    if (on_progress_ && ++read_ % look_every == 0) on_progress_(read_, all_);
  }

  void problem(std::string text) {
    ++report_.problem_count;
    if (report_.problems.size() < problems_listed_max) report_.problems.push_back(std::move(text));
  }

  // The records of a deleted virtual host have an unknown key, which is no damage.
  template <class Value>
  void note_altered(const std::string& where, const result<Value>& decrypted) {
    if (!decrypted && !is_unknown_key(decrypted.error())) problem(where + decrypted.error().text);
  }

  template <class Record>
  void check_tag(const std::string& where, const Record& stored) {
    if (keys_ == nullptr) return;
    auto copy = stored;
    note_altered(where, decrypt_record(*keys_, copy));
  }

  void count_message(mailbox_id mailbox, sequence at, const envelope_ptr& message) {
    ++report_.messages;
    report_.message_bytes += sizes_of(*message).body;
    if (!message->is_encrypted()) return;
    ++report_.encrypted;
    if (keys_ == nullptr) return;
    if (const auto clear = decrypt_envelope(message, *keys_)) {
      ++report_.decrypted;
    } else if (!is_unknown_key(clear.error()) || queues_.contains(mailbox)) {
      problem(error_of_message(clear.error(), mailbox, at).text);
    }
  }

  void check_note_tag(const cursor::item& item) {
    const auto content = read_replica_record("replica_notes", item);
    if (!content) return;
    const auto kind = static_cast<replica_key>(as_text(item.key)[sizeof(mailbox_id)]);
    const auto rest = item.key.subspan(sizeof(mailbox_id) + 1);
    const auto where = "mailbox " + std::to_string(message_key::mailbox_of(item.key).value) + ": ";
    if (kind == replica_key::count) {
      const auto count = delivery_count_in({id_key::read(rest)}, *content);
      note_altered(where, check_annotations({&count, 1}, *keys_));
    } else if (kind == replica_key::record) {
      note_altered(where, kafka::decrypt_group_record(as_text(rest), std::string{as_text(*content)}, *keys_));
    }
  }

  // A second pass over a table does not count as progress.
  template <class Visit>
  void each(const char* table, Visit visit, bool is_first_pass = true) {
    MDB_dbi id = 0;
    const int opened = mdb_dbi_open(txn_, table, 0, &id);
    if (opened == MDB_NOTFOUND) return;
    if (auto r = check_lmdb(opened, std::string{"table "} + table); !r) return problem(r.error().text);
    auto c = cursor::open(txn_, id);
    if (!c) return problem(c.error().text);
    auto item = c->first();
    for (; item && *item; item = c->next()) {
      if (is_first_pass) count_one();
      if constexpr (std::is_invocable_v<Visit, const cursor::item&, cursor&>) {
        visit(**item, *c);
      } else {
        visit(**item);
      }
    }
    if (!item) problem(std::string{"table "} + table + " cannot be read to its end: " + item.error().text);
  }

  void read_version() {
    each("meta", [&](const cursor::item& item) {
      const std::string_view key{reinterpret_cast<const char*>(item.key.data()), item.key.size()};
      if (key == "clock") {
        if (const auto read = decode_kept_clock(item.value); !read)
          problem("the clock: " + read.error().text);
      }
      if (key == log_epoch_key && item.value.size() == sizeof epoch_)
        std::memcpy(&epoch_, item.value.data(), sizeof epoch_);
      if (key != "version") return;
      if (item.value.size() != sizeof report_.version) return problem("the version has an invalid size");
      std::memcpy(&report_.version, item.value.data(), sizeof report_.version);
    });
    if (report_.version == 0) problem("the store has no version");
  }

  // Reads the commits that the next start takes out of the log.
  void read_log_file() {
    if (epoch_ == 0) return;
    const auto content = log_content(directory_);
    if (!content) return problem(content.error().text);
    const auto entries = read_log(*content, epoch_);
    if (!entries) return problem(entries.error().text);
    report_.logged = entries->size();
    for (const auto& batches : *entries) {
      for (const auto& [mailbox, batch] : batches) recent_.add(mailbox, batch);
      for (const auto& turn : batches.turns) {
        recent_.add(turn);
        recent_actors_.add(turn);
      }
    }
    for (const auto& [path, actor] : recent_actors_.all()) count_logged(actor);
    for (const auto& [mailbox, batch] : recent_.batches()) {
      for (const auto& a : batch.appends) count_message(mailbox, a.at, a.message);
      recent_erasures_[mailbox] = batch.erasures;
    }
  }
  void count_logged(const recent_actor& actor) {
    if (actor.path.starts_with(name_range::path_prefix)) return;
    const auto count = [&](std::uint64_t& total, const auto& records) {
      total += records.size();
      for (const auto& one : records) check_tag("actor " + std::string{actor.path} + ": ", one);
    };
    if (actor.state) count(report_.actors, std::span{&*actor.state, 1});
    count(report_.timers, actor.list_timers(SIZE_MAX));
    count(report_.actor_events, actor.list_events(0, SIZE_MAX));
    count(report_.actor_entries, actor.list_entries({actor.path}));
  }
  // A record that the log replaces or erases is checked, but not counted.
  [[nodiscard]] const recent_actor& logged(std::string_view path) const {
    static const recent_actor unchanged{};
    const auto* const found = recent_actors_.find(path);
    return found != nullptr ? *found : unchanged;
  }
  [[nodiscard]] bool is_erased_in_log(mailbox_id mailbox, sequence at) const {
    const auto found = recent_erasures_.find(mailbox);
    return found != recent_erasures_.end() &&
           std::any_of(found->second.begin(), found->second.end(),
                       [at](const auto& range) { return range.first <= at && at <= range.last; });
  }

  void read_erasures() {
    each("graves", [&](const cursor::item& item) {
      const auto r = read_erasure(item);
      if (!r) return problem(r.error().text);
      erasures_[{r->mailbox, r->messages.first}] = r->messages.last;
    });
  }

  template <class Decode>
  void read_definitions(const char* table, std::uint64_t& count, Decode decode) {
    const bool by_id = std::string_view{table} != "exchanges";
    each(table, [&](const cursor::item& item) {
      ++count;
      const auto where = std::string{"table "} + table + ", record " + std::to_string(count) + ": ";
      if (by_id && item.key.size() != 8) return problem(where + "its key has an invalid size");
      const auto id = by_id ? id_key::read(item.key) : 0;
      const auto r = read_record(item.value, seed_of(id));
      if (!r) return problem(where + r.error().text);
      if (const auto decoded = decode(id, r->bytes); !decoded) problem(where + decoded.error().text);
    });
  }

  // Another table of the same store, to look something up; nothing if an older store does not have it.
  std::optional<table_id> table(const char* name) {
    table_id id = 0;
    if (mdb_dbi_open(txn_, name, 0, &id) != MDB_SUCCESS) return std::nullopt;
    return id;
  }
  std::optional<std::span<const std::byte>> look_up(std::optional<table_id> where,
                                                    std::span<const std::byte> key) {
    if (!where) return std::nullopt;
    const auto found = find(txn_, *where, key);
    return found ? *found : std::nullopt;
  }

  // Each mailbox has one actor, and each actor one mailbox.
  void read_actors() {
    const auto actors = table("actors"), states = table("state");
    each("state", [&](const cursor::item& item) {
      if (!logged(as_text(item.key)).hides_state()) ++report_.actors;
      const auto where = "actor " + std::string{as_text(item.key)} + ": ";
      if (const auto path = check_actor_path(as_text(item.key)); !path)
        return problem(where + path.error().text);
      const auto state = read_state_record(item.key, item.value);
      if (!state) return problem(where + state.error().text);
      check_tag(where, *state);
      const id_key mailbox{state->mailbox.value};
      const auto entry = look_up(actors, mailbox);
      if (!entry) return problem(where + "its mailbox does not name it");
      // A damaged entry is a problem of its own.
      const auto path = read_actor_record(mailbox, *entry);
      if (path && *path != state->path) problem(where + "its mailbox belongs to actor " + *path);
    });
    each("actors", [&](const cursor::item& item) {
      const auto path = read_actor_record(item.key, item.value);
      if (!path) return problem("table actors: " + path.error().text);
      const mailbox_id mailbox{id_key::read(item.key)};
      const auto where = "mailbox " + std::to_string(mailbox.value) + " of actor " + *path + ": ";
      const auto value = look_up(states, as_key(*path));
      if (!value) return problem(where + "the actor has no state");
      const auto state = read_state_record(as_key(*path), *value);
      if (state && state->mailbox != mailbox) problem(where + "the actor's state names another one");
    });
  }

  void read_timers() {
    const auto timers = table("timers"), names = table("timer_names");
    each("timers", [&](const cursor::item& item) {
      ++report_.timers;
      const auto timer = read_timer_record(item.key, item.value);
      if (!timer) return problem("timer " + std::to_string(report_.timers) + ": " + timer.error().text);
      const auto where = "timer " + timer->name + " of actor " + timer->path + ": ";
      check_tag(where, *timer);
      if (logged(timer->path).hides_timer(timer->name)) --report_.timers;
      const auto index_key = name_key(timer->path, timer->name);
      const auto entry = look_up(names, as_key(index_key));
      if (!entry) return problem(where + "the index does not name it");
      const auto due = read_timer_index(as_key(index_key), *entry);
      if (due && *due != timer->due) problem(where + "the index names another time");
    });
    each("timer_names", [&](const cursor::item& item) {
      const auto due = read_timer_index(item.key, item.value);
      if (!due) return problem("table timer_names: " + due.error().text);
      const auto key = as_text(item.key);
      const auto end = std::min(key.find('\0'), key.size());
      const auto path = key.substr(0, end), name = key.substr(std::min(end + 1, key.size()));
      if (!look_up(timers, as_key(actor_keys::timer(*due, path, name)))) {
        problem("timer " + std::string{name} + " of actor " + std::string{path} +
                ": only the index names it");
      }
    });
  }

  void read_histories() {
    each("history", [&](const cursor::item& item) {
      ++report_.actor_events;
      if (const auto event = read_event_record(item.key, item.value); !event) {
        problem("event " + std::to_string(report_.actor_events) +
                " in the journals of actors: " + event.error().text);
      } else {
        check_tag("actor " + event->path + ": ", *event);
        if (logged(event->path).hides_event(event->number)) --report_.actor_events;
      }
    });
  }

  void read_entries() {
    const auto indexes = table("indexes");
    std::uint64_t indexed = 0, rows = 0;
    each("entries", [&](const cursor::item& item) {
      if (is_name_row(item)) {
        if (const auto checked = check_name_row(item); !checked) problem(checked.error().text);
        return;
      }
      ++report_.actor_entries;
      const auto stored = read_entry_record(item);
      if (!stored) return problem(stored.error().text);
      check_tag("actor " + stored->path + ": ", stored->entry);
      if (logged(stored->path).hides_entry(stored->entry.key)) --report_.actor_entries;
      if (!stored->entry.key.starts_with(actor_entry::index_tag)) return;
      const auto keys = index_row_keys(stored->path, stored->entry);
      indexed += keys.size();
      if (!std::ranges::all_of(keys, [&](const auto& key) { return bool{look_up(indexes, as_key(key))}; }))
        problem("actor " + stored->path + " is missing from the index " + stored->entry.key.substr(1));
    });
    each("indexes", [&](const cursor::item& item) {
      ++rows;
      if (const auto r = read_plain_record(item.value, seed_of_key(item.key)); !r)
        problem("table indexes: " + r.error().text);
    });
    if (rows > indexed)
      problem("table indexes has " + std::to_string(rows - indexed) + " rows without an actor");
  }

  void read_tree_events() {
    each("events", [&](const cursor::item& item) {
      ++report_.tree_events;
      if (const auto event = read_tree_event(item.key, item.value); !event) {
        problem("event " + std::to_string(report_.tree_events) +
                " of the tree of actors: " + event.error().text);
      } else {
        check_tag("table events: ", *event);
      }
    });
  }

  void read_access() {
    each("access", [&](const cursor::item& item) {
      ++report_.access;
      if (const auto r = read_access_record(item.key, item.value); !r) {
        problem("record " + std::to_string(report_.access) + " of the access registry: " + r.error().text);
      }
    });
  }

  // The messages that a deleted exchange had seen are to be erased.
  void read_seen() {
    std::uint64_t number = 0;
    each("seen", [&](const cursor::item& item) {
      ++number;
      const auto r = read_seen_record(item.key, item.value);
      if (!r) return problem("record " + std::to_string(number) + " in table seen: " + r.error().text);
      ++(mailboxes_.contains(r->exchange) ? report_.seen : report_.to_be_erased);
    });
  }

  void read_deliveries() {
    each("deliveries", [&](const cursor::item& item) {
      const auto r = read_past_deliveries(item.key, item.value);
      if (!r) return problem("table deliveries: " + r.error().text);
      if (keys_ != nullptr) note_altered("table deliveries: ", check_annotations(r->returned, *keys_));
    });
  }

  // The messages of a deleted queue are not to be erased while it lies in the bin.
  void read_bin() {
    each("bin", [&](const cursor::item& item) {
      const auto r = read_bin_record(item);
      if (!r) return problem("table bin: " + r.error().text);
      mailboxes_.insert(r->mailbox);
    });
  }

  void read_stream_spans() {
    const auto messages = table("messages");
    each("stream_spans", [&](const cursor::item& item) {
      const auto span = stream_span_in(item);
      if (!span) return problem("table stream_spans: a record is damaged");
      const auto stream = message_key::mailbox_of(item.key);
      for (auto at = span->first; at <= span->last; ++at.value) {
        if (look_up(messages, message_key{stream, at}) && !covers(erasures_, stream, at)) continue;
        return problem("table stream_spans: message " + std::to_string(at.value) + " of mailbox " +
                       std::to_string(stream.value) + " is missing");
      }
    });
  }

  void read_receipts() {
    each("receipts", [&](const cursor::item& item) {
      if (const auto r = read_receipt_record(item); !r) problem("table receipts: " + r.error().text);
    });
  }

  // Returns true if the note is a deduplication key of a replicated exchange.
  static bool is_seen_record(const cursor::item& item) {
    constexpr auto kind_at = sizeof(mailbox_id);
    const auto key = as_text(item.key);
    if (key.size() <= kind_at || key[kind_at] != static_cast<char>(replica_key::record)) return false;
    const auto content = read_replica_record("replica_notes", item);
    return content &&
           seen_in_record({{}, std::string{key.substr(kind_at + 1)}, std::string{as_text(*content)}}, 0);
  }

  void check_transaction(const cursor::item& item) {
    constexpr auto kind_at = sizeof(mailbox_id);
    const auto key = as_text(item.key);
    if (key.size() <= kind_at || key[kind_at] != static_cast<char>(replica_key::record) ||
        !is_transaction_key(key.substr(kind_at + 1)))
      return;
    const auto content = read_replica_record("replica_notes", item);
    if (!content) return;
    auto read = read_transaction_record(key.substr(kind_at + 1), as_text(*content));
    if (!read) return problem(read.error().text);
    if (auto* part = std::get_if<part_record>(&*read); part != nullptr && keys_ != nullptr)
      note_altered("a prepared transaction: ", decrypt_annotations(*part, *keys_));
  }

  void read_succession(const cursor::item& item) {
    const auto prefix = key_under(0, replica_key::succession);
    if (!as_text(item.key).starts_with(prefix)) return;
    const auto content = read_replica_record("group_members", item);
    if (!content) return;
    auto one = succession_record::decode(*content);
    if (!one) return problem(one.error().text);
    successions_.records.emplace(group_id{id_key::read(item.key.subspan(prefix.size()))}, std::move(*one));
  }

  // Returns null for a mailbox of a replaced group that no successor has.
  replica_summary* summary_of(group_id label, mailbox_id mailbox) {
    if (!successions_.is_replaced(label)) return &report_.replicas[label.value];
    const id_key key{mailbox.value};
    const auto path =
        read_actor_record(key, look_up(table("actors"), key).value_or(std::span<const std::byte>{}));
    const auto group = path ? successions_.group_of(label, *path) : group_id{};
    return group != group_id{} ? &report_.replicas[group.value] : nullptr;
  }

  void read_replicas() {
    for (const auto* name : {"groups", "group_members", "replica_notes"}) {
      each(name, [&](const cursor::item& item) {
        if (const auto r = read_replica_record(name, item); !r) problem(r.error().text);
      });
    }
    each(
        "groups",
        [&](const cursor::item& item) {
          const auto index = read_replica_record("groups", item);
          if (index && id_key::read(item.key) != 0 && id_key::read(*index) != 0)
            report_.replicas[id_key::read(item.key)].index = id_key::read(*index);
        },
        false);
    const auto messages = table("messages");
    each(
        "replica_notes",
        [&](const cursor::item& item) {
          if (is_seen_record(item)) ++report_.seen;
          if (keys_ != nullptr) check_note_tag(item);
          check_transaction(item);
          const auto block = outline_block_in(item);
          for (const auto& one : block.outlines) {
            if (look_up(messages, message_key{block.mailbox, one.at}) &&
                !covers(erasures_, block.mailbox, one.at))
              continue;
            problem("message " + std::to_string(one.at.value) + " of mailbox " +
                    std::to_string(block.mailbox.value) + " is missing");
          }
        },
        false);
    each(
        "group_members", [&](const cursor::item& item) { read_succession(item); }, false);
    const auto members = table("group_members");
    each("replicas", [&](const cursor::item& item) {
      const auto r = read_replica_record("replicas", item);
      if (!r) return problem(r.error().text);
      const auto mailbox = id_key::read(item.key);
      if (!look_up(members, as_key(key_under(id_key::read(*r), replica_key::mailbox, mailbox))))
        problem("mailbox " + std::to_string(mailbox) + ": its Raft group does not list it");
    });
  }

  void read_messages() {
    const auto actors = table("actors"), replicated = table("replicas");
    std::optional<mailbox_id> current;
    bool known = false, is_replica = false;
    replica_summary* summary = nullptr;
    std::optional<std::pair<mailbox_id, sequence>> last;
    each("messages", [&](const cursor::item& item, cursor& c) {
      if (item.key.size() != message_key::size && item.key.size() != part_key::size) {
        return problem("a message's key has an invalid size");
      }
      const auto mailbox = message_key::mailbox_of(item.key);
      const auto at = message_key::sequence_of(item.key);
      if (holds_shared(mailbox)) return read_shared(item, mailbox, at);
      if (const auto place = place_referred_to(item)) ++shared_[*place].found;
      const auto where =
          "message " + std::to_string(at.value) + " of mailbox " + std::to_string(mailbox.value) + ": ";
      // Parts without their message: cut off, or behind one that is a problem already.
      const bool seen = std::exchange(last, std::pair{mailbox, at}) == std::pair{mailbox, at};
      if (item.key.size() == part_key::size) {
        if (!seen && !covers(erasures_, mailbox, at)) ++report_.unfinished;
        return;
      }
      const auto r = read_message(c, item);
      if (!r) return problem(where + r.error().text);
      if (current != mailbox) {
        current = mailbox;
        const id_key key{mailbox.value};
        const auto standing = look_up(replicated, key);
        is_replica = standing.has_value();
        const auto group =
            read_replica_record("replicas", {key, standing.value_or(std::span<const std::byte>{})});
        summary = group ? summary_of({id_key::read(*group)}, mailbox) : nullptr;
        known = is_replica || mailboxes_.contains(mailbox) || source_of(mailbox) == id_source::outbox ||
                look_up(actors, id_key{mailbox.value}).has_value();
      }
      if (covers(erasures_, mailbox, at) || is_erased_in_log(mailbox, at) || !known) {
        ++report_.to_be_erased;
      } else if (r->transient && !is_replica) {
        ++report_.transient;
      } else {
        count_message(mailbox, at, r->message);
        if (summary == nullptr) return;
        ++summary->messages;
        summary->checksum =
            seed_of(summary->checksum ^ seed_of(mailbox, at)) ^ seed_of_key(r->message->bytes());
      }
    });
  }

  // A start removes the files and the bytes that the table does not record, so those are no damage.
  void read_segments() {
    const auto id = table("segments"), replicated = table("replicas");
    if (!id) return;
    const stored_segments stored{txn_, *id, directory_};
    const auto check_batch = [this](std::span<const std::byte> batch) {
      return kafka::check_stored_batch(batch, keys_);
    };
    each("segments", [&](const cursor::item& item) {
      const auto row = read_segment_row(item);
      if (!row) return problem(row.error().text);
      const auto partition = message_key::mailbox_of(item.key);
      if (as_text(item.key) != segment_key(partition, segment_row::state, row->name)) {
        if (const auto whole = stored.state_of(partition, row->name); whole && whole->size == 0)
          problem("table segments: an index entry of mailbox " + std::to_string(partition.value) +
                  " has no segment");
        return;
      }
      ++report_.segments;
      report_.segment_bytes += row->size;
      segment_state checked;
      if (auto r = stored.check(partition, *row, checked, UINT64_MAX, check_batch); !r)
        problem(r.error().text);
      const id_key key{partition.value};
      const auto standing = look_up(replicated, key).value_or(std::span<const std::byte>{});
      if (const auto group = read_replica_record("replicas", {key, standing})) {
        auto& checksum = report_.replicas[id_key::read(*group)].checksum;
        checksum = seed_of(checksum ^ seed_of_key(item.key)) ^ row->checksum;
      }
    });
  }

  // The message itself is checked with each of its references.
  void read_shared(const cursor::item& item, mailbox_id kind, sequence place) {
    auto& its = shared_[place];
    if (kind != shared_counts) return;
    const auto count = read_reference_count(item);
    if (count) its.counted = *count;
  }

  void compare_references() {
    for (const auto& [place, its] : shared_) {
      if (its.found == its.counted && its.found != 0) continue;
      problem("shared message " + std::to_string(place.value) + " has " + std::to_string(its.found) +
              " references, and its count says " + std::to_string(its.counted));
    }
  }

  struct references {
    std::uint64_t found = 0, counted = 0;
  };

  MDB_txn* txn_;
  const std::filesystem::path& directory_;
  const progress& on_progress_;
  const key_ring* keys_;              // may be null
  std::uint64_t read_ = 0, all_ = 0;  // records
  std::uint64_t epoch_ = 0;           // of the log's entries that count
  recent_changes recent_;
  recent_actors recent_actors_{0};
  std::map<mailbox_id, std::vector<sequence_range>> recent_erasures_;
  verify_report report_;
  stored_successions successions_;
  std::set<mailbox_id> mailboxes_, queues_;
  erasure_map erasures_;
  std::map<sequence, references> shared_;  // by place
};

}  // namespace

result<verify_report> verify(const std::filesystem::path& directory,
                             const std::function<void(std::uint64_t, std::uint64_t)>& on_progress) {
  return verify(directory, on_progress, nullptr);
}

result<verify_report> verify(const std::filesystem::path& directory,
                             const std::function<void(std::uint64_t, std::uint64_t)>& on_progress,
                             key_ring* keys) {
  std::error_code failed;
  if (!std::filesystem::exists(directory / "data.mdb", failed)) {
    return refused("there is no store in " + directory.string() + (failed ? ": " + failed.message() : ""));
  }
  const auto lock = directory_lock::take(directory);
  if (!lock) return lock.error();
  const auto environment = open_to_look(directory);
  verify_report damaged;
  if (!environment && environment.error().code == errc::corrupted) {
    damaged.problem_count = 1;
    damaged.problems.push_back(environment.error().text);
    return damaged;
  }
  if (!environment) return environment.error();
  auto* made = environment->get();
  if (!readable_to_its_end(made, directory)) {
    damaged.problem_count = 1;
    damaged.problems.emplace_back("data.mdb is shorter than its content");
    return damaged;
  }
  // LMDB may crash on a damaged page, so the records are read only if all pages are sound.
  if (const auto pages = check_pages(made); !pages.damage.empty()) {
    damaged.problem_count = pages.damage.size();
    for (const auto& one : std::span{pages.damage}.first(std::min(pages.damage.size(), problems_listed_max)))
      damaged.problems.push_back(one.text);
    return damaged;
  }
  auto txn = read_transaction::begin(made);
  if (!txn) return txn.error();
  if (auto r = keys != nullptr ? load_stored_keys(txn->handle(), *keys) : result<void>{}; !r)
    return r.error();
  auto report = verifier{txn->handle(), directory, on_progress, keys}.run();
  if (report.version > store_version) {
    return refused("the store in " + directory.string() + " has version " + std::to_string(report.version) +
                   ", newer than this program, which knows versions up to " + std::to_string(store_version));
  }
  return report;
}

}  // namespace posthorn
