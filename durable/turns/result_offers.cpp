#include "durable/turns/result_offers.hpp"

#include "broker/node_context.hpp"
#include "broker/queues/salvaged_state.hpp"

#include <utility>

namespace posthorn {

namespace {

// A run that is blocked must not keep a result from the disk for longer.
constexpr std::int64_t offer_time_max = 1000;
constexpr std::size_t open_offers_max = 4096, offered_size_max = std::size_t{64} << 10U;

// Returns false if the offer was decided before.
bool close_offer(std::atomic<result_offer::stage>& is, result_offer::stage how) {
  auto open = result_offer::stage::open;
  return is.compare_exchange_strong(open, how);
}

bool is_one_reply_within(const journal& writes, outgoing& sent) {
  if (sent.parcels.size() != 1 || sent.writes.transfers.size() != 1) return false;
  const auto& to = *sent.parcels.front().to;
  const auto& reply = sent.parcels.front().messages;
  if (reply.stored.size() != 1 || !reply.unstored.empty() || to.path.empty() || to.is_proxy() ||
      &to.origin->journal != &writes)
    return false;
  const auto& message = *reply.stored.front().message;
  if (message.routing_key() != to.origin->name || message.bytes().size() > offered_size_max) return false;
  auto parcels = std::exchange(sent.parcels, {});
  const bool is_all = sent.empty();
  sent.parcels = std::move(parcels);
  return is_all;
}

}  // namespace

result_offer::result_offer(std::shared_ptr<sender> from, std::shared_ptr<std::atomic<stage>> is,
                           sequence request, const outgoing::parcel& reply)
    : from_{std::move(from)},
      is_{std::move(is)},
      request_{request},
      run_{reply.to},
      reply_{reply.messages.stored} {}

result_offer::~result_offer() { decide(stage::declined); }

// Either a rebuild of the activity sees the count, or this function sees that it has declined the offer.
bool result_offer::claim() noexcept {
  is_erasing_ = true;
  ++from_->erasing_count;
  return *is_ == stage::open;
}

result_offer::outcome result_offer::accept(std::shared_ptr<result_offer> offer, outgoing& batch) {
  outcome out{offer->is_, offer->reply().at};
  auto& erasure = batch.erasures.emplace_back();
  erasure.mailbox = offer->from_->mailbox;
  erasure.batch.erasures.push_back({offer->request_, offer->request_});
  erasure.when_written = [offer = std::move(offer)] { offer->decide(stage::committed); };
  return out;
}

void result_offer::decide(stage how) {
  if (std::exchange(is_erasing_, false)) --from_->erasing_count;
  if (!close_offer(*is_, how)) return;
  // The reply's sequence would keep a finished run awake.
  if (const auto run = how == stage::committed ? run_.lock() : nullptr) run->take_reserved(reply_);
  if (from_->has_news.exchange(true)) return;
  const auto activity = from_->port.lock();
  if (activity && !activity->origin->node.stopping && !activity->is_closed()) activity->post(arrived{});
}

result_offers::result_offers(queue_port& port, mailbox& box)
    : port_{port}, box_{box}, holder_{node_context::next_id<consumer_id>(port.origin->node.last_consumer)} {
  self_->port = port.weak_from_this();
  self_->mailbox = port.id;
}

bool result_offers::offer(const delivery& request, outgoing& sent, std::int64_t now) {
  // The run could not erase the stored delivery count of a repeated request.
  if (request.redelivered || request.waits_for_note || !request.message->persistent() ||
      request.message->trace_mark() != 0 || waiting_.size() >= open_offers_max ||
      port_.origin->node.disk_low || !is_one_reply_within(port_.origin->journal, sent))
    return false;
  const sequence_range which[] = {{request.at, request.at}};
  box_.set_aside(request.to, holder_, which);
  auto& own = waiting_.emplace_back();
  own.is = std::make_shared<std::atomic<result_offer::stage>>(result_offer::stage::open);
  own.request = request.at;
  save_due_ = own.due = now + offer_time_max;
  own.sent.append(std::move(sent));
  const auto& reply = own.sent.parcels.front();
  arrived message;
  message.offer = std::make_shared<result_offer>(self_, own.is, request.at, reply);
  reply.to->post(std::move(message));
  return true;
}

bool result_offers::settle(effects& fx, outgoing& to, std::int64_t now) {
  using stage = result_offer::stage;
  if (!self_->has_news.exchange(false) && now < next_due().value_or(INT64_MAX)) return false;
  // The state waits for a pause, because a batch of the activity would delay the next batch of a run by one commit.
  bool must_write = save_due_ && *save_due_ <= now;
  waiting_.remove_if([&](waiting_offer& one) {
    if (one.due <= now) (void)close_offer(*one.is, stage::declined);
    const stage is = *one.is;
    const sequence_range which[] = {{one.request, one.request}};
    if (is == stage::committed) {
      box_.acknowledge_erased(holder_, which, fx);
      one.sent.flows.commit();
    } else if (is == stage::declined) {
      box_.finish(holder_, which, fx);
      to.append(std::move(one.sent));
      must_write = true;
    }
    return is != stage::open;
  });
  if (must_write) save_due_.reset();
  return must_write;
}

std::optional<std::int64_t> result_offers::next_due() const {
  return waiting_.empty() ? save_due_ : waiting_.front().due;
}

void result_offers::cancel() {
  for (const auto& one : std::exchange(waiting_, {})) {
    (void)close_offer(*one.is, result_offer::stage::declined);
    if (*one.is == result_offer::stage::declined) cancel_reservations(one.sent);
  }
}

}  // namespace posthorn
