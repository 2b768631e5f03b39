#include "durable/activities/stored_calls.hpp"

#include "durable/encoding/flat_records.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workflow.capnp.h"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn {

namespace {

std::string limited_call_key(std::string_view ticket = {}) {
  return (actor_entry::map_tag + std::string{"limited"} + '\0').append(ticket);
}

std::string call_progress_prefix() { return actor_entry::map_tag + std::string{"progress"} + '\0'; }

std::string call_progress_key(const std::string& idempotency_key) {
  return call_progress_prefix() + std::to_string(lasting_hash(idempotency_key));
}

// The value of such an entry is the sequence of the cancellation.
std::string cancellation_key(std::string_view call = {}) {
  return (actor_entry::map_tag + std::string{"cancelled"} + '\0').append(call);
}

limited_call limited_call_in(std::string ticket, const actor_entries::value& flat) {
  using workflows::text_string;
  const auto bytes = [](capnp::Data::Reader data) {
    return std::as_bytes(std::span{data.begin(), data.size()});
  };
  auto reader = workflows::record_reader(flat);
  const auto in = reader.getRoot<stored_workflow::LimitedCall>();
  limited_call out{std::move(ticket), {}, text_string(in.getIdempotencyKey())};
  out.request.at = {in.getSequence()};
  out.request.attempts = in.getAttempts();
  out.request.message = make_envelope(text_string(in.getExchange()), text_string(in.getRoutingKey()),
                                      bytes(in.getProperties()), /*persistent=*/true, bytes(in.getBody()));
  return out;
}

}  // namespace

std::string name_of_call(const envelope& message) {
  return name_of_call(reply_to_of(message.properties()).value_or(""),
                      correlation_id_of(message.properties()).value_or(""));
}

std::string name_of_call(std::string_view caller, std::string_view correlation) {
  return std::to_string(lasting_hash(correlation)) + '.' + std::to_string(lasting_hash(caller));
}

void stored_calls::put(const limited_call& call) {
  const auto& message = *call.request.message;
  constexpr auto size_max = actor_value_size_max / 2;
  if (message.bytes().size() > size_max)
    throw permanent_failure{"a call with a limit may have at most " + std::to_string(size_max >> 20U) +
                            " MiB"};
  entries_.set(limited_call_key(call.ticket),
               workflows::flat_record<stored_workflow::LimitedCall>(message.bytes().size(), [&](auto out) {
                 out.setSequence(call.request.at.value);
                 out.setAttempts(call.request.attempts);
                 out.setIdempotencyKey(call.idempotency_key);
                 out.setExchange(std::string{message.exchange()});
                 out.setRoutingKey(std::string{message.routing_key()});
                 out.setProperties(workflows::data_reader(message.properties()));
                 out.setBody(workflows::data_reader(message.body()));
               }));
}

std::optional<limited_call> stored_calls::find(std::string_view ticket) const {
  if (ticket.empty() || ticket.size() > actor_entry::key_size_max) return std::nullopt;
  const auto found = entries_.get(limited_call_key(ticket));
  return found ? std::optional{limited_call_in(std::string{ticket}, *found)} : std::nullopt;
}

std::optional<limited_call> stored_calls::find_named(const std::string& name) const {
  const auto found = entries_.page(limited_call_key(name + '.'), {}, 1);
  if (found.empty()) return std::nullopt;
  return limited_call_in(found.front().key.substr(limited_call_key().size()), found.front().value);
}

std::optional<limited_call> stored_calls::first_after(std::string_view ticket) const {
  const auto found = entries_.page(limited_call_key(), limited_call_key(ticket) + '\0', 1);
  if (found.empty()) return std::nullopt;
  return limited_call_in(found.front().key.substr(limited_call_key().size()), found.front().value);
}

std::string stored_calls::progress_of(const std::string& idempotency_key) const {
  const auto found = has_progress() ? entries_.get(call_progress_key(idempotency_key)) : std::nullopt;
  return found ? std::string{reinterpret_cast<const char*>(found->data()), found->size()} : std::string{};
}

void stored_calls::set_progress(const std::string& idempotency_key, std::string_view progress) {
  if (progress == progress_of(idempotency_key)) return;
  const auto bytes = std::as_bytes(std::span{progress});
  entries_.set(
      call_progress_key(idempotency_key),
      bytes.empty() ? std::nullopt : std::optional{actor_entries::value{bytes.begin(), bytes.end()}});
  has_progress_ = true;
}

bool stored_calls::erase(const std::string& ticket, const std::string& idempotency_key) {
  if (!ticket.empty()) entries_.set(limited_call_key(ticket), std::nullopt);
  if (progress_of(idempotency_key).empty()) return !ticket.empty();
  entries_.set(call_progress_key(idempotency_key), std::nullopt);
  return true;
}

bool stored_calls::erase_unused() {
  const bool erases_cancellations = has_cancellations();
  if (erases_cancellations) entries_.erase_prefix(cancellation_key());
  has_cancellations_ = false;
  if (!has_progress() || !entries_.page(limited_call_key(), {}, 1).empty()) return erases_cancellations;
  entries_.erase_prefix(call_progress_prefix());
  has_progress_ = false;
  return true;
}

void stored_calls::record_cancellation(const delivery& order, sequence oldest) {
  const auto key = cancellation_key(name_of_call(*order.message));
  // The mailbox may never become empty. A call is older than its cancellation, so records before the oldest message
  // are stale. Keys are hashes, and so each sweep begins at another one.
  constexpr std::size_t sweep_interval = 64;
  if (++recorded_count_ % sweep_interval == 0) {
    for (const auto& from : {std::string{}, key}) {
      for (auto& one : entries_.page(cancellation_key(), from, 2 * sweep_interval)) {
        expects(one.value.size() == sizeof(std::uint64_t), "a cancellation is stored as its sequence");
        if (big_endian::load<std::uint64_t>(one.value.data()) < oldest.value)
          entries_.set(std::move(one.key), std::nullopt);
      }
    }
  }
  std::string at;
  big_endian::append(at, order.at.value);
  const auto bytes = std::as_bytes(std::span{at});
  entries_.set(key, actor_entries::value{bytes.begin(), bytes.end()});
  has_cancellations_ = true;
}

bool stored_calls::has_cancellations() const {
  if (!has_cancellations_) has_cancellations_ = !entries_.page(cancellation_key(), {}, 1).empty();
  return *has_cancellations_;
}

bool stored_calls::is_cancelled(const envelope& request) const {
  if (cancelled_.empty() && !has_cancellations()) return false;
  const auto name = name_of_call(request);
  return cancelled_.contains(name) || entries_.get(cancellation_key(name));
}

bool stored_calls::has_progress() const {
  if (!has_progress_) has_progress_ = !entries_.page(call_progress_prefix(), {}, 1).empty();
  return *has_progress_;
}

}  // namespace posthorn
