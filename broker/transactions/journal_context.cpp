#include "broker/transactions/journal_context.hpp"

#include "access/group_record.hpp"
#include "base/cipher.hpp"
#include "base/key_ring.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>
#include <array>

namespace posthorn::two_phase_commit {

namespace {

// A queue and an exchange may share a name. Either result may be null.
std::array<queue_ptr, 2> mailboxes_named(const vhost_port& vhost, const std::string& name) {
  const auto where = vhost.snapshot();
  const auto* const queue = where->find_queue(name);
  const auto* const exchange = where->find_exchange(name);
  return {queue != nullptr ? *queue : nullptr, exchange != nullptr ? exchange->own_mailbox : nullptr};
}

}  // namespace

journal_context::journal_context(node_context& of, std::shared_ptr<serial_executor> executor,
                                 std::shared_ptr<journal> lead)
    : node{of},
      jobs{std::move(executor)},
      writes{lead ? *lead : *of.journal},
      key{writes.group(), lead ? node_number{} : of.number},
      lead_{std::move(lead)} {}

found_mailbox journal_context::find(const std::string& vhost, mailbox_id id, const std::string& name) const {
  using state = found_mailbox::state;
  if (source_of(id) == id_source::name) return find_actor(name);
  // Without the lease, a mailbox may be missing because this node's metadata is behind.
  const bool is_current = lease_of(node.schema) == lease_state::held;
  bool has_replacement = false;
  if (const auto host = node.access->follow.find_vhost(vhost)) {
    for (const auto& one : mailboxes_named(*host, name)) {
      if (!one) continue;
      if (one->id == id) return one->port ? locate(port_of(*one)) : found_mailbox{state::not_ready};
      has_replacement = has_replacement || replaces_mailbox(node.schema, one->id);
    }
  }
  if (!is_current) return {state::not_ready};
  return {has_replacement || is_replaced(*node.access->snapshot(), id) ? state::replaced : state::deleted};
}

found_mailbox journal_context::locate(queue_port& port) const {
  using state = found_mailbox::state;
  if (!port.is_proxy()) return {lead_ ? state::elsewhere : state::here, port.shared_from_this()};
  if (!lead_ || port.group != key.group) return {state::elsewhere, port.shared_from_this()};
  auto led = port.led.load();
  if (!led || led->lead != lead_) return {state::not_ready};
  return {state::here, std::move(led)};
}

found_mailbox journal_context::find_actor(const std::string& name) const {
  using state = found_mailbox::state;
  if (lead_ && node.access->snapshot()->group_of_actor(name) == key.group) {
    auto led = node.durable->find_led(name);
    if (!led || led->lead != lead_) return {state::not_ready};
    return {state::here, std::move(led)};
  }
  const auto port = node.durable->find(name);
  return port && !port->is_forwarding_port() ? locate(*port) : found_mailbox{state::not_ready};
}

void journal_context::add_record(outgoing& to, transaction_record record) const {
  auto* const part = std::get_if<part_record>(&record);
  if (auto secret = part != nullptr ? node.store.keys().current(part->vhost) : nullptr) {
    encryptor cipher{std::move(secret)};
    encrypt_annotations(*part, cipher);
  }
  to.writes.records.push_back({receipts_of(key.group), key_of(record), value_of(record)});
}

void journal_context::add_erasure(outgoing& to, const transaction_record& record) const {
  to.writes.records.push_back({receipts_of(key.group), key_of(record), {}});
}

void journal_context::write(std::shared_ptr<outgoing> batch, std::function<void()> then, bool may_linger) {
  writes.write(
      {nullptr, receipts_of(key.group), {}, std::move(batch), callback(std::move(then)), may_linger});
}

void journal_context::store(transaction_record record, std::function<void()> then) {
  auto batch = std::make_shared<outgoing>();
  add_record(*batch, std::move(record));
  write(std::move(batch), std::move(then));
}

void journal_context::erase(const transaction_record& record, std::function<void()> then, bool may_linger) {
  auto batch = std::make_shared<outgoing>();
  add_erasure(*batch, record);
  write(std::move(batch), std::move(then), may_linger);
}

void journal_context::list(mailbox_id queue, hold_ptr hold) {
  const std::lock_guard guard{mutex_};
  holds_.emplace(queue, std::move(hold));
}

void journal_context::unlist(mailbox_id queue, const hold_ptr& hold) {
  const std::lock_guard guard{mutex_};
  const auto [first, last] = holds_.equal_range(queue);
  const auto found = std::find_if(first, last, [&hold](const auto& one) { return one.second == hold; });
  if (found != last) holds_.erase(found);
}

void journal_context::list(transaction_record record) {
  if (auto* const part = std::get_if<part_record>(&record)) {
    for (auto& queue : part->queues) queue.answers.clear();
  }
  auto name = key_of(record);
  const std::lock_guard guard{mutex_};
  records_.insert_or_assign(std::move(name), std::move(record));
}

void journal_context::unlist(const transaction_record& record) {
  const std::lock_guard guard{mutex_};
  records_.erase(key_of(record));
}

std::vector<hold_ptr> journal_context::holds_of(mailbox_id queue) const {
  using stage = transaction_hold::stage;
  std::vector<hold_ptr> out;
  const std::lock_guard guard{mutex_};
  for (auto [at, last] = holds_.equal_range(queue); at != last; ++at) {
    if (const stage now = at->second->is; now == stage::recorded || now == stage::applying)
      out.push_back(at->second);
  }
  return out;
}

void journal_context::append_listed(std::vector<transaction_record>& out) const {
  const std::lock_guard guard{mutex_};
  for (const auto& [name, record] : records_) out.push_back(record);
}

}  // namespace posthorn::two_phase_commit
