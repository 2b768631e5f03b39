#include "durable/calls/open_call.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/limit_scope.hpp"

#include <algorithm>

namespace posthorn::calls {

namespace {

using lease_state = permits::permit::state;
using code_state = attempt::code_state;

}  // namespace

bool limit_use::applies(const node_context& node) const {
  return permits::applies(node, name, kind, is_named);
}

// The registry adds the kind a moment after the catalog has its first definition.
bool limit_use::is_in_force(const node_context& node) const {
  return applies(node) && node.durable->has_kind(limit_kind);
}

void open_call::claim(const permits::offer& offered, std::function<void()> on_change) {
  if (offered.number == 0 || !is_due() || (permit_ && permit_->status() <= lease_state::held)) return;
  if (std::exchange(claimed_offer_, offered.number) != offered.number)
    permit_ = permits::claim(node_, offered, state.rules.stop_time, std::move(on_change));
}

void open_call::update() {
  std::erase_if(overdue_, [this](const std::shared_ptr<attempt>& one) {
    if (one->code() == code_state::running) return false;
    state.on_overdue_end(one->code() == code_state::lost, node_.now());
    return_permit(*one);
    return true;
  });
  if (!current_) return;
  if (current_->end() == nullptr && current_->permit && current_->permit->status() == lease_state::lost &&
      state.on_permit_lost())
    stop_current();
  if (const auto* const how = current_->end()) take_end(*how);
}

void open_call::take_end(const attempt_end& how) {
  constexpr std::size_t lost_max = 8;
  const auto ended = std::move(current_);
  const auto code = ended->code();
  // The code of an attempt that has timed out may have been lost since.
  const bool is_overdue =
      code == code_state::running || (code == code_state::lost && how.what < attempt_end::type::crashed);
  pending_ = state.on_end(how, is_overdue, node_.now());
  if (how.what == attempt_end::type::unstarted) permit_ = std::move(ended->permit);
  if (is_overdue) {
    overdue_.push_back(ended);
    return update();
  }
  return_permit(*ended);
  if (code != code_state::lost) return;
  if (lost_.size() == lost_max) lost_.erase(lost_.begin());
  lost_.push_back(ended->id);
}

void open_call::return_permit(attempt& ended) const {
  const auto permit = std::move(ended.permit);
  if (permit && ended.code() != code_state::ended) permit->abandon(node_.now() + state.rules.stop_time);
}

const decision& open_call::decide(const limit_use& limit) {
  if (!is_due()) return pending_;
  const auto lease = permit_ ? permit_->status() : lease_state::denied;
  if (lease > lease_state::held) permit_.reset();
  const auto permit = lease == lease_state::held       ? permit_state::held
                      : lease == lease_state::claiming ? permit_state::claiming
                      : limit.is_in_force(node_)       ? permit_state::missing
                                                       : permit_state::needless;
  auto loss = std::move(pending_.reason);
  pending_ = state.on_due(permit, node_.now());
  if (pending_.what <= decision::type::ask_for_permit) pending_.reason = std::move(loss);
  if (pending_.what > decision::type::start) permit_.reset();
  return pending_;
}

attempt_terms open_call::begin(std::shared_ptr<attempt> next, limit_use limit) {
  expects(pending_.what == decision::type::start && !current_, "a call has one current attempt");
  pending_ = {};
  current_ = std::move(next);
  current_->permit = std::move(permit_);
  attempt_terms out{state.rules, state.so_far(), lost_};
  // A limit that is set later also holds for the attempts that wait for a worker.
  if (!current_->permit && state.rules.stop_time != 0 && !limit.applies(node_))
    out.may_start = [&node = node_, later = std::move(limit)] { return !later.applies(node); };
  return out;
}

void open_call::on_unstorable(std::string reason) {
  pending_ =
      state.on_end({attempt_end::type::unstorable, std::move(reason)}, /*is_overdue=*/false, node_.now());
}

bool open_call::is_all_stored() const noexcept {
  return !permit_ && !(current_ && current_->permit) && overdue_.empty() && lost_.empty() &&
         pending_.what <= decision::type::repeat && state.so_far().empty_ends == 0 && !state.is_cancelled();
}

bool open_call::withdraw() {
  if (!current_) return pending_.what <= decision::type::repeat;
  if (!current_->withdraw()) return false;
  current_->finish({attempt_end::type::unstarted}, code_state::ended);
  by_.drop(*current_);
  update();
  return true;
}

void open_call::stop_current() {
  if (current_->withdraw()) {
    current_->finish({attempt_end::type::unstarted}, code_state::ended);
    return by_.drop(*current_);
  }
  if (!current_->counts_after_stop)
    current_->finish({attempt_end::type::failed, "the attempt was asked to stop"}, code_state::running);
  by_.ask_to_stop(*current_);
}

decision open_call::cancel() {
  permit_.reset();
  // The turn that was to begin the attempt has failed.
  if (pending_.what == decision::type::start)
    pending_ = state.on_end({attempt_end::type::unstarted}, /*is_overdue=*/false, node_.now());
  update();
  if (state.on_cancel(node_.now()).what == decision::type::stop && current_) stop_current();
  update();
  return state.on_cancel(node_.now());
}

void open_call::abandon() {
  if (current_) overdue_.push_back(std::move(current_));
  for (const auto& one : std::exchange(overdue_, {})) {
    // A thread of this node releases the permit when its code ends.
    if (!one->withdraw() && state.rules.stop_time != 0) return_permit(*one);
    by_.drop(*one);
  }
  permit_.reset();
}

}  // namespace posthorn::calls
