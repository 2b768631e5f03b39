#include "gateway/links/link_session.hpp"

#include "base/readable_text.hpp"
#include "mailbox/queue/balance.hpp"

namespace posthorn::gateway {
namespace {

std::string consumer_tag_of(const link_spec& spec) {
  const auto& options = spec.route.options;
  const auto usual = (spec.kind == link_kind::shovel ? "shovel-" : "federation-link-") + options.name;
  return std::string{cut_between_characters(options.consumer_tag.empty() ? usual : options.consumer_tag,
                                            envelope::name_size_max)};
}

// The count begins again when the shovel is created anew, or its limit changes.
std::uint64_t counter_id_of(const shovel_definition& shovel, bool is_exactly_once) {
  return stable_hash(std::to_string(shovel.options.instance) + (is_exactly_once ? " once " : " ") +
                     std::to_string(shovel.delete_after_count.value_or(UINT64_MAX)));
}

}  // namespace

link_session::link_session(const link_spec& spec, ends clients, link_goal goal, const link_position& position)
    : spec_{spec},
      source_{clients.source},
      clients_{clients},
      goal_{goal},
      earlier_position_{position},
      queue_{spec.source_queue(source_.uri())},
      consumer_tag_{consumer_tag_of(spec)} {
  source_.on_delivery = [this](std::uint64_t tag, const parcel_message& message) {
    if (phase_ == phase::running) transfer_->on_delivery(tag, message, date_);
  };
  source_.on_cancelled = [this] {
    if (consumer_ != consumer::cancelling && std::exchange(consumer_, consumer::none) != consumer::ending)
      source_.fail("it cancelled the consumer of queue " + in_quotes(queue_.name) +
                   ", which may be deleted or unavailable");
  };
}

void link_session::step(const moment& at) {
  date_ = at.date;
  if (phase_ == phase::connecting) declare(at);
  if (positions_) positions_->step(at.now);
  if (counter_) counter_->step(at.now);
  if (phase_ == phase::declaring && is_declared()) start_transfer();
  if (phase_ == phase::running) run(at);
  if (phase_ == phase::releasing) release();
  if (phase_ == phase::deleting && !source_.has_requests(link_client::control_channel)) phase_ = phase::done;
}

void link_session::declare(const moment& at) {
  for (const auto* const end : {&source_, clients_.destination, clients_.counter}) {
    if (end != nullptr && !end->is_open()) return;
  }
  phase_ = phase::declaring;
  may_have_parcel_ = source_.supports_parcels();
  if (goal_ == link_goal::forward) {
    declare_source(source_, spec_, at.local, queue_);
    declare_destination(*clients_.destination, spec_);
  } else if (queue_.name.empty()) {
    phase_ = phase::done;
  } else {
    inspect_source(source_, queue_, [this] { phase_ = phase::done; });
  }
  source_.request(link_client::data_channel, method::basic_qos{0, spec_.route.options.prefetch});
  if (clients_.destination == nullptr) return;
  peers_ = {source_.uri(), clients_.destination->uri(), source_.cluster_name()};
  if (source_.supports_parcels() && clients_.destination->supports_parcels() &&
      spec_.route.options.ack_mode == link_ack_mode::on_confirm)
    positions_.emplace(*clients_.destination, spec_.id);
  if (clients_.counter != nullptr)
    counter_.emplace(*clients_.counter, counter_id_of(spec_.route, is_exactly_once()));
}

bool link_session::is_declared() const {
  for (const auto* const end : {&source_, clients_.destination}) {
    if (end != nullptr && end->has_requests(link_client::control_channel)) return false;
  }
  return (!positions_ || positions_->is_idle()) && (!counter_ || counter_->is_idle());
}

// The counter stores the count at which the shovel ends, plus one, as its `parcel`. The current count is the total
// of an exactly-once destination, or else the counter's `position` [link 8].
void link_session::start_transfer() {
  if (clients_.destination == nullptr) {
    phase_ = phase::releasing;
    return;
  }
  if (counter_) {
    count_base_ = positions_ ? positions_->at().total : counter_->at().position;
    const auto count = spec_.route.delete_after_count.value_or(queue_.ready_count.value_or(0));
    if (counter_->at().parcel == 0) return counter_->send({.parcel = count_base_ + count + 1});
  }
  phase_ = phase::running;
  transfer_ = positions_ ? make_parcel_transfer(spec_, peers_, *positions_)
                         : make_plain_transfer(spec_, peers_, *clients_.destination);
  if (counter_) transfer_->limit_to(std::max(counter_->at().parcel - 1, count_base_) - count_base_);
  if (spec_.kind == link_kind::federated_exchange) bindings_.emplace(source_, spec_, peers_);
}

bool link_session::is_count_stored() {
  if (!counter_ || positions_) return true;
  const auto count = count_base_ + transfer_->counts().forwarded;
  if (counter_->is_idle() && counter_->at().position != count)
    counter_->send({.parcel = counter_->at().parcel, .position = count});
  return counter_->is_idle();
}

void link_session::run(const moment& at) {
  constexpr std::int64_t inspect_interval = 1000;
  transfer_->step(at.now);
  const auto& counts = transfer_->counts();
  const bool is_complete = transfer_->remaining() == 0, forwards = goal_ == link_goal::forward;
  const bool is_stuck = !forwards && !obstacle().empty() && (!positions_ || positions_->is_idle());
  // A consumer is cancelled before its acknowledgement would bring more messages.
  if (!is_complete) steer_consumer(forwards && at.wants_messages);
  if (!is_count_stored()) return;
  if (is_complete || is_stuck || (!forwards && consumer_ == consumer::none && counts.pending == 0)) {
    phase_ = phase::releasing;
    if (consumer_ == consumer::ending) may_have_parcel_ = true;
    cancel();
  }
  if (std::exchange(acknowledged_, counts.done_tag) != counts.done_tag &&
      spec_.route.options.ack_mode != link_ack_mode::no_ack)
    source_.acknowledge_up_to(acknowledged_);

  if (!forwards || phase_ != phase::running || source_.has_requests(link_client::control_channel)) return;
  if (bindings_) bindings_->follow(at.local);
  if (source_.has_requests(link_client::control_channel) || source_.has_requests(link_client::data_channel))
    return;
  has_started_ = true;
  if (at.now < inspect_at_) return;
  inspect_at_ = at.now + inspect_interval;
  inspect_source(source_, queue_);
}

// A parcel must not stay reserved while the link takes none.
void link_session::steer_consumer(bool wants_messages) {
  if (consumer_ == consumer::taking && !wants_messages) cancel();
  if (consumer_ != consumer::none || transfer_->counts().pending != 0) return;
  if (may_have_parcel_ && !positions_) return consume(link_request::mode::release);
  if (wants_messages) return consume(link_request::mode::take);
  if (may_have_parcel_) consume(link_request::mode::drain);
}

void link_session::consume(link_request::mode mode) {
  const bool takes = mode == link_request::mode::take;
  auto arguments = spec_.route.consumer_arguments;
  arguments.erase(link_argument);
  if (positions_ || !takes)
    arguments.set(link_argument,
                  to_field(link_request{spec_.id, mode, position().parcel, position().position}));
  const auto encoded = encoded_arguments(arguments);
  source_.request(
      link_client::data_channel,
      method::basic_consume{.queue = queue_.name,
                            .consumer_tag = consumer_tag_,
                            .no_ack = takes && spec_.route.options.ack_mode == link_ack_mode::no_ack,
                            .arguments = std::as_bytes(std::span{encoded})});
  consumer_ = takes ? consumer::taking : consumer::ending;
  may_have_parcel_ = takes && positions_;
}

void link_session::cancel() {
  if (consumer_ == consumer::none || consumer_ == consumer::cancelling) return;
  consumer_ = consumer::cancelling;
  source_.request(link_client::data_channel, method::basic_cancel{consumer_tag_},
                  [this](const auto&) { consumer_ = consumer::none; });
}

void link_session::release() {
  if (consumer_ != consumer::none) return;
  if (may_have_parcel_) return consume(link_request::mode::release);
  phase_ = phase::deleting;
  if (spec_.deletes_upstream_queue())
    source_.request(link_client::control_channel, method::queue_delete{0, queue_.name});  // [link 6]
}

void link_session::close() {
  if (!source_.is_open() || !transfer_ || positions_) return;
  cancel();
  amqp091::encode(link_client::data_channel, method::basic_nack{0, true, true}, source_.out());
}

std::string link_session::obstacle() const {
  for (const auto* const end : {clients_.destination, clients_.counter}) {
    if (end != nullptr && !end->blocked_by().empty()) return end->blocked_by();
  }
  if (transfer_) return transfer_->obstacle();
  return positions_ ? positions_->obstacle() : "";
}

}  // namespace posthorn::gateway
