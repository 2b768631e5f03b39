#include "persist/replicas/replicas.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>
#include <set>

namespace posthorn {

namespace {

// `look` gets the mailbox and its group, if it has unwritten changes.
template <class Look>
result<store_snapshot> snapshot_with(const replica_writer& writer, mailbox_id id, const Look& look) {
  return writer.snapshot([&](const replica_writer::group_map& groups) {
    for (const auto& [group, unwritten] : groups) {
      if (const auto found = unwritten.mailboxes().find(id); found != unwritten.mailboxes().end())
        look(found->second, group);
    }
  });
}

// Fills `into`, which names the mailbox, with its unwritten changes and up to `count_max` of its unwritten messages.
result<store_snapshot> snapshot_into(const replica_writer& writer, mailbox_extract& into,
                                     sequence_range where, std::size_t count_max) {
  return snapshot_with(writer, into.id, [&](const unwritten_group::changed_mailbox& its, group_id) {
    into.delta = its.delta;
    auto at = its.messages.lower_bound(where.first);
    for (; at != its.messages.end() && at->first <= where.last && into.messages.size() < count_max; ++at)
      into.messages.push_back(at->second);
  });
}

// A read that finds damage marks the mailbox's group, which then gives up its leadership and is refilled.
template <class T>
result<T> noting_damage(const replicas& in, mailbox_id mailbox, result<T> read) {
  if (read) return read;
  const auto group = in.group_of(mailbox);
  in.writer().scrub().note(group ? *group : group_id{}, read.error());
  return read;
}

result<void> add_written_facts(const store_snapshot& stored, replicated_mailbox& to) {
  const auto standing = stored.read().standing(to.id);
  if (!standing) return standing.error();
  to.used = std::max(to.used, standing->used);
  const auto last = stored.read().last_message(to.id);
  if (!last) return last.error();
  to.may_have_messages = to.may_have_messages || *last != sequence{};
  auto path = stored.tables.actors.path_of(stored.txn.handle(), to.id);
  if (!path) return path.error();
  if (*path && to.path.empty()) to.path = std::move(**path);
  return {};
}

struct mailbox_page {
  std::vector<replicated_mailbox> mailboxes;
  std::optional<mailbox_id> next;  // nullopt at the end
};

// Looks at up to `count_max` mailboxes in memory, and as many in the tables.
result<mailbox_page> read_page(const replica_writer& writer, group_id group, mailbox_id from,
                               std::size_t count_max) {
  mailbox_page out;
  std::map<mailbox_id, replicated_mailbox> all;
  std::set<mailbox_id> dropped;
  const auto stored = writer.snapshot([&](const replica_writer::group_map& groups) {
    const auto found = groups.find(group);
    if (found == groups.end()) return;
    const auto& changed = found->second.mailboxes();
    auto at = changed.lower_bound(from);
    for (std::size_t count = 0; at != changed.end() && count < count_max; ++at, ++count) {
      const auto& [id, its] = *at;
      if (its.delta.dropped_by != 0) dropped.insert(id);
      if (its.delta.exists) all[id] = {id, its.delta.used, !its.messages.empty(), its.delta.path};
    }
    if (at != changed.end()) out.next = at->first;
  });
  if (!stored) return stored.error();
  std::size_t count = 0;
  const auto take = [&](std::string_view key, auto) {
    const mailbox_id id{id_key::read(as_key(key))};
    if (out.next && *out.next <= id) return false;
    if (count++ == count_max) {
      out.next = id;
      return false;
    }
    if (!dropped.contains(id)) all[id].id = id;
    return true;
  };
  if (auto r = stored->read().each_member(group, replica_key::listed, as_text(id_key{from.value}), take); !r)
    return r.error();
  for (auto& [id, one] : all) {
    if (out.mailboxes.size() == count_max && (!out.next || id < *out.next)) out.next = id;
    if (out.next && *out.next <= id) break;
    if (auto r = dropped.contains(id) ? result<void>{} : add_written_facts(*stored, one); !r)
      return r.error();
    if (one.may_have_messages || one.path.empty()) out.mailboxes.push_back(std::move(one));
  }
  return out;
}

}  // namespace

replicas::replicas(store& of) : writer_{std::make_unique<replica_writer>(of)} {}
replicas::~replicas() = default;

result<std::vector<replicated_mailbox>> replicas::mailboxes_of(group_id group, mailbox_id from,
                                                               std::size_t count_max) const {
  expects(count_max != 0, "a page has room for a mailbox");
  for (;;) {
    auto page = read_page(*writer_, group, from, count_max);
    if (!page) return page.error();
    if (!page->mailboxes.empty() || !page->next) return std::move(page->mailboxes);
    from = *page->next;
  }
}

result<group_id> replicas::group_of(mailbox_id mailbox) const {
  if (!writer_->is_used()) return group_id{};
  std::optional<group_id> unwritten;
  const auto stored = snapshot_with(*writer_, mailbox, [&](const auto& its, group_id group) {
    unwritten = its.delta.exists ? group : group_id{};
  });
  if (!stored) return stored.error();
  if (unwritten) return *unwritten;
  return stored->read().group_of(mailbox);
}

result<sequence> replicas::used(mailbox_id mailbox) const {
  mailbox_extract unwritten{mailbox};
  const auto stored = snapshot_with(*writer_, mailbox, [&](const auto& its, group_id) {
    unwritten.delta = {.dropped_by = its.delta.dropped_by, .used = its.delta.used};
  });
  if (!stored) return stored.error();
  return replica_view{*stored, unwritten}.used();
}

result<recovered_mailbox> replicas::survey(mailbox_id mailbox, sequence up_to,
                                           recovered_mailbox empty) const {
  return noting_damage(*this, mailbox, count_messages(mailbox, up_to, std::move(empty)));
}

result<recovered_mailbox> replicas::count_messages(mailbox_id mailbox, sequence up_to,
                                                   recovered_mailbox empty) const {
  const sequence_range where{{0}, up_to};
  mailbox_extract unwritten{mailbox};
  const auto stored = snapshot_into(*writer_, unwritten, where, SIZE_MAX);
  if (!stored) return stored.error();
  const replica_view view{*stored, unwritten};
  auto out = std::move(empty);
  const auto highest = view.used();
  if (!highest) return highest.error();
  out.used = std::max(out.used, *highest);
  auto records = view.records();
  if (!records) return records.error();
  out.records = std::move(*records);
  const auto parts = view.bin_parts();
  if (!parts) return parts.error();
  for (const auto& part : *parts) out.binned.add(part.sequences);
  const auto counts = view.counts(where);
  if (!counts) return counts.error();

  // Any message may have been delivered by an earlier leader.
  past_deliveries known{sequence_end, {}, true};
  const auto takes = [&](sequence at) {
    if (const auto found = counts->find(at); found != counts->end()) known.returned.push_back(found->second);
    return !out.binned.contains(at);
  };
  result<envelope_ptr> decrypted{envelope_ptr{}};
  const auto by_message = [&](sequence at, const message_record& one) {
    decrypted = decrypt_if_possible(one.message, stored->keys);
    if (decrypted && takes(at)) out.count_message(at, **decrypted, one.expires_at);
    return decrypted.has_value();
  };
  const auto by_outline = [&](const message_outline& one) {
    if (takes(one.at)) count_outline(one, out);
  };
  const auto spans =
      out.segments && !out.keys && out.binned.empty() ? view.spans(up_to) : std::vector<stream_span>{};
  if (!spans) return spans.error();
  sequence next{};
  for (const auto& span : *spans) {
    if (next < span.first) {
      if (auto r = view.each_outline({next, {span.first.value - 1}}, by_outline); !r) return r.error();
    }
    count_span(span, out);
    next = {span.last.value + 1};
  }
  const auto read =
      out.keys ? view.each_message(where, by_message) : view.each_outline({next, up_to}, by_outline);
  if (!read) return read.error();
  if (!decrypted) return decrypted.error();
  if (auto r = decrypt_annotations(known.returned, stored->keys); !r) return r.error();
  if (!known.returned.empty()) out.deliveries = std::make_shared<const past_deliveries>(std::move(known));
  return out;
}

result<std::vector<loaded_message>> replicas::load(mailbox_id mailbox, const load_request& request) const {
  mailbox_extract unwritten{mailbox};
  const auto stored =
      snapshot_into(*writer_, unwritten, request.where, std::max<std::size_t>(1, request.count_max));
  if (!stored) return stored.error();
  std::vector<loaded_message> out;
  std::size_t octets = 0;
  const auto read =
      replica_view{*stored, unwritten}.each_message(request.where, [&](sequence at, message_record& one) {
        octets += one.message->footprint();
        auto& made = out.emplace_back();
        made.at = at;
        made.message = std::move(one.message);
        made.expires_at = one.expires_at;
        return out.size() < request.count_max && octets < request.size_max;
      });
  if (!read) return noting_damage(*this, mailbox, read).error();
  return out;
}

result<std::string> replicas::record(mailbox_id mailbox, std::string_view key) const {
  std::optional<std::string> unwritten;
  const auto stored = snapshot_with(*writer_, mailbox, [&](const auto& its, group_id) {
    if (its.delta.dropped_by != 0) unwritten.emplace();
    if (const auto found = its.delta.records.find(key); found != its.delta.records.end())
      unwritten = found->second;
  });
  if (!stored) return stored.error();
  if (unwritten) return std::move(*unwritten);
  return stored->read().record_of(mailbox, key);
}

result<std::vector<trash_entry>> replicas::bin_of(mailbox_id mailbox) const {
  mailbox_extract unwritten{mailbox};
  const auto stored = snapshot_into(*writer_, unwritten, {{0}, sequence_end}, SIZE_MAX);
  if (!stored) return stored.error();
  const replica_view view{*stored, unwritten};
  const auto parts = view.bin_parts();
  if (!parts) return parts.error();
  std::map<trash_id, trash_entry> entries;
  for (const auto& part : *parts) {
    if (const auto [known, is_new] = entries.try_emplace(part.id, part); !is_new) known->second.add(part);
  }
  std::vector<trash_entry> out;
  for (auto& each : entries) {
    auto& entry = out.emplace_back(std::move(each.second));
    const auto count = [&](sequence, const message_record& one) {
      ++entry.count;
      entry.size += sizes_of(*one.message).body;
      return true;
    };
    for (const auto& range : entry.sequences.ranges()) {
      if (auto r = view.each_message(range, count); !r) return r.error();
    }
  }
  return out;
}

result<std::optional<group_digest>> replicas::digest(group_id group) const {
  bool is_written = true;
  const auto stored = writer_->snapshot([&](const replica_writer::group_map& groups) {
    const auto found = groups.find(group);
    is_written = found == groups.end() || found->second.empty();
  });
  if (!stored) return stored.error();
  if (!is_written) return std::optional<group_digest>{};
  auto indices = stored->read().indices();
  if (!indices) return indices.error();
  auto out = digest_of_group(*stored, group);
  if (!out) return out.error();
  out->index = (*indices)[group];
  return std::optional{*out};
}

}  // namespace posthorn
