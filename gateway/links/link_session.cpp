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
    if (phase_ == phase::running || is_holding()) transfer_->on_delivery(tag, message, date_);
  };
  if (amqp091_source_ == nullptr) return;
  amqp091_source_->on_cancelled = [this] {
    if (consumer_ != consumer::cancelling && std::exchange(consumer_, consumer::none) != consumer::ending)
      source_.fail("it cancelled the consumer of queue " + in_quotes(queue_.name) +
                   ", which may be deleted or unavailable");
  };
}

void link_session::step(const moment& at) {
  date_ = at.date;
  if (phase_ == phase::connecting) declare(at);
  if (phase_ == phase::holding) {
    if (needs_destination() || !clients_.destination->is_open()) return;
    phase_ = phase::declaring;
    prepare_destination();
  }
  if (positions_) positions_->step(at.now);
  if (counter_) counter_->step(at.now);
  if (phase_ == phase::declaring && is_declared()) start_transfer();
  if (phase_ == phase::running) run(at);
  if (phase_ == phase::releasing) release();
  if (phase_ == phase::deleting && !source_.is_declaring()) phase_ = phase::done;
}

void link_session::declare(const moment& at) {
  for (const auto* const end : std::array<link_end*, 3>{&source_, clients_.destination, clients_.counter}) {
    if (end != nullptr && !end->is_open()) return;
  }
  phase_ = phase::declaring;
  prepare_source(at);
  if (clients_.destination == nullptr) return;
  peers_ = {source_.uri(), clients_.destination->uri(),
            amqp091_source_ != nullptr ? amqp091_source_->cluster_name() : ""};
  prepare_destination();
  if (clients_.counter != nullptr)
    counter_.emplace(*clients_.counter, counter_id_of(spec_.route, positions_.has_value()));
}

void link_session::prepare_source(const moment& at) {
  if (amqp10_source_ != nullptr) {
    amqp10_source_->attach({amqp10::link_role::receiver, consumer_tag_, spec_.route.source.address.value(),
                            spec_.route.options.ack_mode == link_ack_mode::no_ack});
    if (goal_ != link_goal::forward) phase_ = phase::releasing;
    return;
  }
  auto& source = *amqp091_source_;
  may_have_parcel_ = source.supports_parcels();
  if (goal_ == link_goal::forward) {
    declare_source(source, spec_, at.local, queue_);
  } else if (queue_.name.empty()) {
    phase_ = phase::done;
  } else {
    inspect_source(source, queue_, [this] { phase_ = phase::done; });
  }
  source.request(link_client::data_channel, method::basic_qos{0, spec_.route.options.prefetch});
}

// Opposite an AMQP 1.0 end, a Posthorn end always uses parcels, because they carry the original sections.
void link_session::prepare_destination() {
  const bool confirms = spec_.route.options.ack_mode == link_ack_mode::on_confirm;
  if (const auto& address = spec_.route.destination.address) {
    dynamic_cast<amqp10_end&>(*clients_.destination)
        .attach({amqp10::link_role::sender, consumer_tag_, *address, !confirms});
    takes_parcels_ = may_have_parcel_;
    return;
  }
  auto& destination = dynamic_cast<link_client&>(*clients_.destination);
  // The held messages are already encoded. This failure ends the whole session.
  const std::pair format{destination.supports_parcels(), destination.frame_max()};
  if (std::exchange(destination_format_, format) != format && transfer_)
    throw link_failure{"the destination has another version or frame size now"};
  if (goal_ == link_goal::forward) declare_destination(destination, spec_);
  takes_parcels_ = may_have_parcel_ && destination.supports_parcels() && confirms;
  if (takes_parcels_ || (amqp10_source_ != nullptr && destination.supports_parcels())) {
    positions_.emplace(destination, spec_.id);
  } else if (confirms) {
    destination.request(link_client::data_channel, method::confirm_select{});
  }
}

bool link_session::is_declared() const {
  // A source is not read while the link holds many bytes, so its replies may be outstanding then.
  if (!transfer_ && source_.is_declaring()) return false;
  if (clients_.destination != nullptr && clients_.destination->is_declaring()) return false;
  return (!positions_ || positions_->is_idle()) && (!counter_ || counter_->is_idle());
}

// The counter stores the count at which the shovel ends, plus one, as its `parcel`. The current count is the total
// of an exactly-once destination, or else the counter's `position` [link 8].
void link_session::start_transfer() {
  if (transfer_) {
    phase_ = phase::running;
    return transfer_->resume(*clients_.destination);
  }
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
                         : make_plain_transfer(spec_, peers_, *clients_.destination, takes_parcels_);
  if (counter_) transfer_->limit_to(std::max(counter_->at().parcel - 1, count_base_) - count_base_);
  if (spec_.kind == link_kind::federated_exchange) bindings_.emplace(*amqp091_source_, spec_, peers_);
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
  if (std::exchange(acknowledged_, counts.done_tag) != counts.done_tag && acknowledges())
    source_.acknowledge_up_to(acknowledged_);

  if (!forwards || phase_ != phase::running || source_.is_declaring()) return;
  if (bindings_) bindings_->follow(at.local);
  if (source_.awaits_reply()) return;
  has_started_ = true;
  if (amqp091_source_ == nullptr || at.now < inspect_at_) return;
  inspect_at_ = at.now + inspect_interval;
  inspect_source(*amqp091_source_, queue_);
}

// A parcel must not stay reserved while the link takes none.
void link_session::steer_consumer(bool wants_messages) {
  if (amqp10_source_ != nullptr) {
    const auto wanted =
        std::min<std::uint64_t>(wants_messages ? spec_.route.options.prefetch : 0, transfer_->remaining());
    return amqp10_source_->keep_credit(
        static_cast<std::uint32_t>(wanted - std::min(wanted, transfer_->counts().pending)));
  }
  if (consumer_ == consumer::taking && !wants_messages) cancel();
  if (consumer_ != consumer::none || transfer_->counts().pending != 0) return;
  if (may_have_parcel_ && !takes_parcels_) return consume(link_request::mode::release);
  if (wants_messages) return consume(link_request::mode::take);
  if (may_have_parcel_) consume(link_request::mode::drain);
}

void link_session::consume(link_request::mode mode) {
  const bool takes = mode == link_request::mode::take;
  auto arguments = spec_.route.consumer_arguments;
  arguments.erase(link_argument);
  if (takes_parcels_ || !takes)
    arguments.set(link_argument,
                  to_field(link_request{spec_.id, mode, position().parcel, position().position}));
  const auto encoded = encoded_arguments(arguments);
  amqp091_source_->request(link_client::data_channel,
                           method::basic_consume{.queue = queue_.name,
                                                 .consumer_tag = consumer_tag_,
                                                 .no_ack = takes && !acknowledges(),
                                                 .arguments = std::as_bytes(std::span{encoded})});
  consumer_ = takes ? consumer::taking : consumer::ending;
  may_have_parcel_ = takes && takes_parcels_;
}

void link_session::cancel() {
  if (consumer_ == consumer::none || consumer_ == consumer::cancelling) return;
  consumer_ = consumer::cancelling;
  amqp091_source_->request(link_client::data_channel, method::basic_cancel{consumer_tag_},
                           [this](const auto&) { consumer_ = consumer::none; });
}

void link_session::release() {
  if (consumer_ != consumer::none) return;
  if (may_have_parcel_) return consume(link_request::mode::release);
  phase_ = phase::deleting;
  if (amqp10_source_ != nullptr) {
    amqp10_source_->requeue();
    amqp10_source_->detach();
  }
  if (spec_.deletes_upstream_queue())
    amqp091_source_->request(link_client::control_channel, method::queue_delete{0, queue_.name});  // [link 6]
}

bool link_session::hold() {
  if (goal_ != link_goal::forward || phase_ > phase::running) return false;
  // A shovel from an exchange has an exclusive queue. Its parcel would be deleted with the connection.
  const bool has_exclusive_queue = spec_.kind == link_kind::shovel && spec_.route.source.exchange;
  if ((has_exclusive_queue && takes_parcels_ ? counts().pending : held_count()) == 0) return false;
  phase_ = phase::holding;
  clients_.destination = nullptr;
  has_started_ = false;
  return true;
}

void link_session::close() {
  if (!source_.is_open() || !transfer_ || takes_parcels_) return;
  if (amqp10_source_ != nullptr) return amqp10_source_->requeue();
  cancel();
  amqp091::encode(link_client::data_channel, method::basic_nack{0, true, true}, source_.out());
}

std::string link_session::obstacle() const {
  if (is_holding()) return {};
  for (const auto* const end : std::array<link_end*, 2>{clients_.destination, clients_.counter}) {
    if (end != nullptr && !end->blocked_by().empty()) return end->blocked_by();
  }
  if (transfer_) return transfer_->obstacle();
  return positions_ ? positions_->obstacle() : "";
}

}  // namespace posthorn::gateway
