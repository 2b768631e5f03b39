#include "base/backoff.hpp"
#include "gateway/links/transfer.hpp"

#include <algorithm>
#include <deque>
#include <unordered_set>

namespace posthorn::gateway {
namespace {

// A return has no publish number, and a broker may have changed its properties. So it stands for all unconfirmed
// messages with this hash.
std::size_t return_hash_of(const parcel_message& message) {
  const std::string_view body{reinterpret_cast<const char*>(message.body.data()), message.body.size()};
  std::size_t out = 0;
  for (const auto part : {message.exchange, message.routing_key, body})
    out = out * 31 + std::hash<std::string_view>{}(part);
  return out;
}

// A rejected or unroutable message stays here and is published again. Requeueing it could use up its delivery
// limit [link 7].
class plain_transfer final : public link_transfer {
public:
  plain_transfer(const link_spec& spec, const link_peers& peers, link_end& destination, bool gets_parcels)
      : rewriter_{spec, peers},
        destination_{&destination},
        confirms_{spec.route.options.ack_mode == link_ack_mode::on_confirm},
        has_other_uris_{spec.route.destination.uris.size() > 1},
        gets_parcels_{gets_parcels},
        takes_returns_{spec.waits_for_route() && !spec.route.destination.queue &&
                       !spec.route.destination.address} {
    if (confirms_) destination_->on_confirm = std::bind_front(&plain_transfer::on_confirm, this);
    if (takes_returns_) destination_->on_unroutable = std::bind_front(&plain_transfer::on_unroutable, this);
  }

  void on_delivery(std::uint64_t tag, const parcel_message& message, std::int64_t date) override {
    if (gets_parcels_ ? add_all(parcel_in(message), date) : add(message, 0, date))
      (items_.empty() ? counts_.done_tag : items_.back().tag) = tag;
  }

  void step(std::int64_t now) override {
    constexpr std::int64_t credit_wait_max = 500;
    if (items_.empty() || destination_->can_publish()) could_publish_at_ = now;
    lacks_credit_ = now - could_publish_at_ > credit_wait_max;
    if (has_rejected_ && in_flight_.empty()) begin_retry(now);
    if (!has_rejected_ && now >= retry_at_) send();
    for (; !items_.empty() && items_.front().is_done; items_.pop_front()) {
      if (items_.front().tag != 0) counts_.done_tag = items_.front().tag;
      counts_.done_at = {.parcel = items_.front().parcel, .position = items_.front().position};
      counts_.buffered_size -= items_.front().frames.size();
      --counts_.pending;
      ++counts_.forwarded;
      if (next_ != 0) --next_;
    }
  }

  [[nodiscard]] std::string obstacle() const override {
    if (lacks_credit_) return "the destination grants no credit: it may have an alarm, or be full";
    return retry_delay_ != 0 ? "the destination rejects messages: " + destination_->rejection() : "";
  }

  // It begins with one message, so that a message that ends each connection does not duplicate those before it.
  void resume(link_end& destination) override {
    destination.on_confirm = destination_->on_confirm;
    destination.on_unroutable = destination_->on_unroutable;
    destination_ = &destination;
    in_flight_.clear();
    returned_.clear();
    first_number_ = 1;
    next_ = 0;
    window_ = 1;
    has_rejected_ = false;
    retry_delay_ = 0;
  }

private:
  static constexpr std::size_t window_max = UINT16_MAX;
  struct item {
    std::uint64_t parcel = 0, position = 0;
    std::uint64_t tag = 0;  // 0 unless it is the last message of its delivery
    std::string frames{};
    std::size_t return_hash = 0;
    bool is_done = false;
  };

  // Both return false if the limit is reached first.
  bool add_all(const link_parcel& parcel, std::int64_t date) {
    const auto id = parcel.head.parcel;
    // A queue sends its parcel again after a failover.
    const auto known = id >= parcel_id_min && id == last_parcel_ ? last_position_ : 0;
    return std::ranges::all_of(parcel.messages, [&](const parcel_message& one) {
      return one.position <= known || add(one, id, date);
    });
  }

  bool add(const parcel_message& message, std::uint64_t parcel, std::int64_t date) {
    if (counts_.pending >= remaining()) return false;
    last_parcel_ = parcel;
    last_position_ = message.position;
    auto& one = items_.emplace_back(item{parcel, message.position});
    const auto rewritten = rewriter_.rewrite(message, date);
    constexpr std::size_t framing_size = 64;
    one.frames.reserve(rewritten.exchange.size() + rewritten.routing_key.size() +
                       rewritten.properties.size() + rewritten.body.size() + framing_size);
    destination_->encode_publish(rewritten, /*is_mandatory=*/true, one.frames);
    if (takes_returns_) one.return_hash = return_hash_of(rewritten);
    counts_.buffered_size += one.frames.size();
    ++counts_.pending;
    return true;
  }

  void send() {
    constexpr std::size_t output_max = std::size_t{1} << 20;
    for (; next_ < items_.size() && in_flight_.size() < window_ && destination_->out().size() < output_max;
         ++next_) {
      auto& one = items_[next_];
      if (one.is_done) continue;
      if (!destination_->can_publish()) break;
      destination_->publish(one.frames);
      one.is_done = !confirms_;
      if (confirms_) in_flight_.push_back(&one);
    }
  }

  // One message is enough to find out whether the destination takes any.
  void begin_retry(std::int64_t now) {
    constexpr std::int64_t delay_min = 20, delay_max = 1000, rejection_time_max = 30'000;
    if (retry_delay_ == 0) rejected_since_ = now;
    // This node of the destination may be cut off from the others.
    if (has_other_uris_ && now - rejected_since_ > rejection_time_max)
      destination_->fail("it has rejected all messages for 30 s");
    retry_delay_ = next_backoff(retry_delay_, delay_min, delay_max);
    retry_at_ = now + retry_delay_;
    returned_.clear();
    has_rejected_ = false;
    next_ = 0;
    window_ = 1;
  }

  // Nothing more is published until all confirms have come.
  void on_unroutable(const parcel_message& message) {
    const auto hash = return_hash_of(message);
    const auto matches = [hash](const item* one) { return one != nullptr && one->return_hash == hash; };
    if (returned_.insert(hash).second && std::ranges::none_of(in_flight_, matches))
      destination_->fail("it returned a message that was not published");
    has_rejected_ = true;
  }

  void on_confirm(std::uint64_t from, std::uint64_t to, bool is_accepted) {
    if (to < first_number_) return;
    const auto last = to - first_number_;
    if (last >= in_flight_.size()) destination_->fail("it confirmed a message that was not published");
    for (auto index = from - std::min(from, first_number_); index <= last; ++index) {
      auto* const one = std::exchange(in_flight_[index], nullptr);
      if (one == nullptr) continue;
      one->is_done = is_accepted && !returned_.contains(one->return_hash);
      has_rejected_ = has_rejected_ || !one->is_done;
      if (one->is_done) retry_delay_ = 0;
      window_ = std::min(window_ + 1, window_max);
    }
    for (; !in_flight_.empty() && in_flight_.front() == nullptr; ++first_number_) in_flight_.pop_front();
  }

  message_rewriter rewriter_;
  link_end* destination_;  // never null
  const bool confirms_, has_other_uris_, gets_parcels_, takes_returns_;
  std::uint64_t last_parcel_ = 0, last_position_ = 0;  // of the newest item
  std::deque<item> items_;                             // in the order of their deliveries
  std::size_t next_ = 0;                               // The first of them that is still to be published.
  std::deque<item*> in_flight_;  // By publish number, from `first_number_`. Null once it is confirmed.
  std::uint64_t first_number_ = 1;
  std::unordered_set<std::size_t> returned_;  // the hashes of the returns since the last retry
  std::size_t window_ = window_max;
  bool has_rejected_ = false, lacks_credit_ = false;
  std::int64_t rejected_since_ = 0, retry_at_ = 0, retry_delay_ = 0, could_publish_at_ = 0;
};

}  // namespace

std::unique_ptr<link_transfer> make_plain_transfer(const link_spec& spec, const link_peers& peers,
                                                   link_end& destination, bool gets_parcels) {
  return std::make_unique<plain_transfer>(spec, peers, destination, gets_parcels);
}

}  // namespace posthorn::gateway
