// The reads of a store while the node runs, on any thread.
#include "persist/store.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/pages_ahead.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/store/restored_streams.hpp"
#include "persist/tables/message_record.hpp"

#include <string>

namespace posthorn {

namespace {

bool lies_in(std::span<const sequence_range> ranges, sequence at) noexcept {
  return std::any_of(ranges.begin(), ranges.end(),
                     [at](const auto& range) { return range.first <= at && at <= range.last; });
}

// The messages and erasures of one mailbox that only the log has. They are read together with its tables, in order.
class recent_part {
public:
  recent_part(std::mutex& mutex, const recent_changes& all, mailbox_id mailbox, sequence_range where,
              std::size_t count_max) {
    const std::lock_guard guard{mutex};
    if (all.empty()) return;
    messages_ = all.messages(mailbox, where, count_max);
    erasures_ = all.erasures(mailbox);
  }

  [[nodiscard]] bool has_erased(sequence at) const noexcept { return lies_in(erasures_, at); }
  // Visits those that come before a message of the tables. True: this message is one of them itself, and was visited.
  template <class Visit>
  bool visit_before(sequence at, Visit visit) {
    for (; next_ < messages_.size() && messages_[next_].at < at; ++next_) visit(messages_[next_]);
    if (next_ == messages_.size() || messages_[next_].at != at) return false;
    visit(messages_[next_++]);
    return true;
  }
  template <class Visit>
  void visit_rest(Visit visit) {
    for (; next_ < messages_.size(); ++next_) visit(messages_[next_]);
  }

private:
  std::vector<journal_append> messages_;
  std::vector<sequence_range> erasures_;
  std::size_t next_ = 0;
};

result<std::vector<loaded_message>> unless_lost(result<std::vector<loaded_message>> found, mailbox_id mailbox,
                                                const load_request& request) {
  if (!found || !found->empty() || request.may_find_none) return found;
  return corrupted("message " + std::to_string(request.where.first.value) + " of mailbox " +
                   std::to_string(mailbox.value) + " is no longer in the store");
}

result<std::vector<loaded_message>> decrypt_loaded(result<std::vector<loaded_message>> found,
                                                   mailbox_id mailbox, const load_request& request,
                                                   const key_ring& keys) {
  if (!found || request.as_stored) return found;
  for (auto& one : *found) {
    if (!one.message->is_encrypted()) continue;
    auto clear = decrypt_envelope(std::move(one.message), keys);
    if (!clear) return error_of_message(clear.error(), mailbox, one.at);
    one.message = std::move(*clear);
  }
  return found;
}

}  // namespace

result<std::vector<loaded_message>> store::load(mailbox_id mailbox, const load_request& request) const {
  const auto group = replicas_->group_of(mailbox);
  if (!group) return group.error();
  if (*group != group_id{}) {
    auto found = decrypt_loaded(replicas_->load(mailbox, request), mailbox, request, keys());
    if (!found) replicas_->writer().scrub().note(*group, found.error());
    return unless_lost(std::move(found), mailbox, request);
  }
  std::vector<loaded_message> out;
  // First, so that what comes into the tables meanwhile is seen twice, and not never.
  recent_part recent{recent_mutex_, recent_, mailbox, request.where,
                     std::max<std::size_t>(1, request.count_max)};
  auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  const auto erasures = erasures_.of_mailbox(*txn, mailbox);
  if (!erasures) return erasures.error();
  auto c = cursor::open(txn->handle(), tables_.messages);
  if (!c) return c.error();
  std::size_t size = 0;
  const auto has_room = [&] {
    return out.size() < std::max<std::size_t>(1, request.count_max) &&
           (out.empty() || size < request.size_max);
  };
  const auto add = [&](sequence at, envelope_ptr message, std::int64_t expires_at) {
    size += message->footprint();
    auto& made = out.emplace_back();
    made.at = at;
    made.message = std::move(message);
    made.expires_at = expires_at;
  };
  const auto add_recent = [&](const journal_append& a) {
    if (has_room()) add(a.at, a.message, a.expires_at);
  };
  pages_ahead ahead;
  auto item = c->seek(message_key{mailbox, request.where.first});
  for (; item && *item && has_room(); item = c->next()) {
    const auto at = message_key::sequence_of((*item)->key);
    if (message_key::mailbox_of((*item)->key) != mailbox || request.where.last < at) break;
    ahead.on_value((*item)->value);
    if ((*item)->key.size() != message_key::size || lies_in(*erasures, at) || recent.has_erased(at)) continue;
    if (recent.visit_before(at, add_recent) || !has_room()) continue;
    auto r = read_message(*c, **item);
    if (!r) return r.error();
    add(at, std::move(r->message), r->expires_at);
  }
  if (!item) return item.error();
  recent.visit_rest(add_recent);
  return unless_lost(decrypt_loaded(std::move(out), mailbox, request, keys()), mailbox, request);
}

result<receipt> store::read_receipt(mailbox_id outbox, node_number from) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.receipts.read(txn->handle(), outbox, from);
}

result<recovered_mailbox> store::survey(mailbox_id mailbox, recovered_mailbox empty, sequence up_to) const {
  const auto group = replicas_->group_of(mailbox);
  if (!group) return group.error();
  if (*group != group_id{}) return replicas_->survey(mailbox, up_to, std::move(empty));
  recent_part recent{recent_mutex_, recent_, mailbox, {{0}, up_to}, SIZE_MAX};
  auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  auto out = std::move(empty);
  const auto erasures = erasures_.of_mailbox(*txn, mailbox);
  if (!erasures) return erasures.error();
  for (const auto& range : *erasures) out.used = std::max(out.used, range.last);
  const auto used = used_by_actor(mailbox);
  if (!used) return used.error();
  out.used = std::max(out.used, *used);
  const auto gap = read_stream_gap(txn->handle(), tables_, mailbox);
  if (!gap) return gap.error();
  out.used = std::max(out.used, *gap);
  const auto bin = tables_.bin.read(txn->handle(), mailbox);
  if (!bin) return bin.error();
  for (const auto& entry : *bin) out.binned.add(entry.sequences);
  out.used = std::max(out.used, out.binned.last());
  result<envelope_ptr> decrypted{envelope_ptr{}};
  const auto count_recent = [&](const journal_append& a) {
    if (decrypted) decrypted = decrypt_if_possible(a.message, keys());
    if (decrypted && !out.binned.contains(a.at)) out.count_message(a.at, **decrypted, a.expires_at);
  };
  auto c = cursor::open(txn->handle(), tables_.messages);
  if (!c) return c.error();
  auto item = c->seek(message_key{mailbox, {0}});
  for (; item && *item && message_key::mailbox_of((*item)->key) == mailbox; item = c->next()) {
    const auto at = message_key::sequence_of((*item)->key);
    if (up_to < at) break;
    if ((*item)->key.size() != message_key::size || lies_in(*erasures, at) || recent.has_erased(at)) continue;
    if (recent.visit_before(at, count_recent) || out.binned.contains(at)) continue;
    const auto r = read_decrypted_message(*c, **item, keys());
    if (!r) return r.error();
    out.count_message(at, *r->message, r->expires_at);
  }
  if (!item) return item.error();
  recent.visit_rest(count_recent);
  if (!decrypted) return decrypted.error();
  out.used = std::max(out.used, out.last);
  return out;
}

result<past_deliveries> store::read_deliveries(mailbox_id mailbox, sequence_range where) const {
  const auto txn = readers_.begin();
  if (!txn) return txn.error();
  auto found = tables_.deliveries.read_notes(txn->get(), mailbox, where);
  if (!found) return found.error();
  if (auto r = decrypt_annotations(*found, keys()); !r) return r.error();
  return past_deliveries{sequence_end, std::move(*found), /*interrupted=*/true};
}

result<std::vector<std::pair<mailbox_id, std::string>>> store::mailboxes_with_messages(
    mailbox_id from, std::size_t count_max) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  auto c = cursor::open(txn->handle(), tables_.messages);
  if (!c) return c.error();
  std::vector<std::pair<mailbox_id, std::string>> out;
  auto item = c->seek(message_key{from, {0}});
  while (item && *item && out.size() < count_max) {
    const auto mailbox = message_key::mailbox_of((*item)->key);
    auto path = tables_.actors.path_of(txn->handle(), mailbox);
    if (!path) return path.error();
    out.emplace_back(mailbox, std::move(*path).value_or(""));
    item = c->seek(part_key{mailbox, {UINT64_MAX}, UINT32_MAX});
  }
  if (!item) return item.error();
  return out;
}

}  // namespace posthorn
