#include "gateway/mqtt/vhost_fence.hpp"

#include "access/access_registry.hpp"
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::mqtt {
namespace {

constexpr std::string_view fence_map = "vhost", fence_key = "identity";

bool turn_has_role(const state_turn& turn, actor_role role) {
  return turn.raw.id().front() == static_cast<char>(role);
}

bool turn_has_type(const state_turn& turn, std::string_view type) {
  return text_property(turn.raw.message().properties(), property::type) == type;
}

}  // namespace

vhost_fence::vhost_fence(const state_turn& turn, const state_request* request)
    : turn_{turn}, request_{request} {
  if (request != nullptr && !request->vhost.empty())
    of_request_ = vhost_reference{request->vhost, request->vhost_identity};
  if (const auto stored = turn.raw.map_get(fence_map, fence_key)) {
    auto read = decode_record<operation>(*stored);
    of_state_ = vhost_reference{std::move(read.text), read.number};
    is_recorded_ = true;
    return;
  }
  if (turn.raw.state_bytes().empty()) return;
  // A state without that entry belongs to the identity 0.
  std::string name;
  if (of_request_) {
    name = of_request_->name;
  } else if (is_deletion_notice()) {
    name = request_->operations.front().text;
  } else if (turn_has_role(turn, actor_role::session)) {
    name = turn.read<session_state>(turn.raw.state_bytes()).value_or(session_state{}).vhost;
  }
  if (!name.empty()) of_state_ = vhost_reference{std::move(name)};
}

bool vhost_fence::is_deletion_notice() const {
  return request_ != nullptr && turn_has_role(turn_, actor_role::retained) &&
         request_->operations.at(0).what == operation::verb::clear;
}

bool vhost_fence::is_query() const { return turn_has_type(turn_, query_type); }

vhost_fence::status vhost_fence::status_of(const std::optional<vhost_reference>& vhost) const {
  constexpr std::int64_t creation_time_max = 60'000;
  if (!vhost) return status::current;
  const auto& node = turn_.owner.context();
  // The lease vouches only for a snapshot that is taken after it.
  const bool has_lease = turn_.may_route();
  const auto access = turn_.owner.access();
  const auto entry = access->find_vhost(vhost->name);
  if (entry && entry->identity == vhost->identity) return entry->closing ? status::deleted : status::current;
  if (vhost->identity == 0 && !entry) return has_lease ? status::deleted : status::unknown;
  if (vhost->identity <= access->last_vhost_identity()) return status::deleted;
  // This node has not seen the creation yet. It never will if the promotion of a standby has lost it.
  const bool is_lost =
      has_lease && node.clock.date() - static_cast<std::int64_t>(vhost->identity) > creation_time_max;
  return is_lost ? status::deleted : status::unknown;
}

bool vhost_fence::admit() const {
  const auto state = status_of(of_state_), request = status_of(of_request_);
  if (turn_has_type(turn_, vhost_check_type) || is_deletion_notice()) {
    if (request_ != nullptr) turn_.respond({});
    if (state == status::deleted || !turn_.raw.exists()) erase_state();
    return false;
  }
  // Two identities can both seem current if the registry has changed between the two checks.
  const bool is_same = !of_state_ || !of_request_ || of_state_->identity == of_request_->identity;
  if (state == status::current && request == status::current && is_same) return true;

  if (request == status::deleted) {
    turn_.respond({.is_refused = true});
  } else if (state != status::deleted || request == status::unknown) {
    // A connection repeats its request.
    if (request_ == nullptr || request_->epoch == 0)
      throw turn_error{"the request waits until this node has the cluster's metadata"};
  } else if (is_query()) {
    turn_.respond({});
  } else if (of_request_) {
    // The request gets another turn, which finds no state.
    auto again = turn_;
    again.vhost_identity = of_request_->identity;
    again.send(turn_.raw.self(), *request_, turn_.raw.caller());
  }
  if (!is_query() && (state == status::deleted || !turn_.raw.exists())) erase_state();
  return false;
}

void vhost_fence::erase_state() const {
  if (turn_has_role(turn_, actor_role::session)) {
    if (const auto state = turn_.read<session_state>(turn_.raw.state_bytes()); state && state->run != 0)
      turn_.send(actor_of_run(state->run),
                 {.operations = {{.what = operation::verb::leave, .text = turn_.raw.self()}}});
  }
  turn_.raw.forget();
}

std::uint64_t vhost_fence::identity() const noexcept {
  if (of_request_) return of_request_->identity;
  return of_state_ ? of_state_->identity : 0;
}

void vhost_fence::record() const {
  if (is_recorded_ || !of_request_ || is_query() || turn_.raw.forgets()) return;
  const bool is_retained = turn_has_role(turn_, actor_role::retained);
  // Most sessions are in the first virtual host, and save these writes.
  if (of_request_->identity == 0 && !is_retained && of_request_->name == "/") return;
  turn_.put(fence_map, fence_key, {.number = of_request_->identity, .text = of_request_->name});
  // This frees the space of an actor that gets no request after the deletion.
  const std::chrono::hours period{is_retained ? 1 : 24};
  turn_.raw.remind_raw(vhost_check_type, period,
                       {std::string{vhost_check_type}, encode_record(table_state{})}, period);
}

}  // namespace posthorn::mqtt
