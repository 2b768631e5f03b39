#include "base/backoff.hpp"
#include "gateway/links/position_client.hpp"
#include "gateway/links/transfer.hpp"

#include <algorithm>

namespace posthorn::gateway {
namespace {

class parcel_transfer final : public link_transfer {
public:
  parcel_transfer(const link_spec& spec, const link_peers& peers, position_client& destination)
      : rewriter_{spec, peers},
        destination_{destination},
        is_mandatory_{spec.route.destination.queue || spec.waits_for_route()},
        gets_parcels_{!spec.route.source.address},
        total_{destination.at().total} {}

  void on_delivery(std::uint64_t tag, const parcel_message& message, std::int64_t date) override {
    const auto parcel = gets_parcels_ ? parcel_in(message) : link_parcel{.messages = {message}};
    const auto id = parcel.head.parcel;
    if (id >= parcel_id_min && !batches_.empty() && batches_.back().parcel == id) {
      batches_.back().tag = tag;
      return;
    }
    // A stream sends one message at a time. They are joined, except with the first batch, which may be on its way.
    if (id >= parcel_id_min || batches_.size() < 2 || batches_.back().encoded.size() >= parcel_size_max)
      batches_.emplace_back(batch{.parcel = id})
          .encoded.reserve(message.body.size() + message.body.size() / 8);
    batches_.back().tag = tag;
    batches_.back().parcel = id;  // A stream's id contains the time of the delivery.
    for (const auto& one : parcel.messages) add(one, date);
  }

  void step(std::int64_t now) override {
    if (!destination_.is_idle()) return;
    if (sent_count_ != 0) on_response(now);
    for (; !batches_.empty(); batches_.pop_front()) {
      auto& first = batches_.front();
      skip_accepted(first);
      if (!gets_parcels_ && first.next != 0) counts_.done_tag = first.positions[first.next - 1];
      if (first.next < first.positions.size()) break;
      counts_.done_tag = first.tag;
      counts_.buffered_size -= first.encoded.size();
    }
    if (!batches_.empty() && remaining() != 0 && now >= retry_at_) send(batches_.front());
  }

  [[nodiscard]] std::string obstacle() const override { return destination_.obstacle(); }

  // The destination's total shows how much of the last request it has committed, unless it was restored.
  void resume(link_end&) override {
    if (destination_.at().total - total_ > sent_count_) total_ = destination_.at().total;
  }

private:
  struct batch {
    std::uint64_t tag = 0, parcel = 0;
    std::string encoded{};
    std::vector<std::uint64_t> positions{};
    std::vector<std::size_t> bounds{0};  // of the messages in `encoded`
    std::size_t next = 0;                // The destination has the messages before this one.
  };

  void add(const parcel_message& message, std::int64_t date) {
    auto& to = batches_.back();
    append_to_parcel(to.encoded, rewriter_.rewrite(message, date));
    counts_.buffered_size += to.encoded.size() - to.bounds.back();
    ++counts_.pending;
    to.positions.push_back(message.position);
    to.bounds.push_back(to.encoded.size());
  }

  // A queue sends its parcel again after a failover. A stream begins after the destination's position by itself.
  void skip_accepted(batch& one) {
    const auto& at = destination_.at();
    if (one.parcel != at.parcel || one.parcel < parcel_id_min) return;
    for (; one.next < one.positions.size() && one.positions[one.next] <= at.position; ++one.next)
      --counts_.pending;
  }

  void send(const batch& one) {
    const auto count_max = std::min<std::uint64_t>({one.positions.size() - one.next, window_, remaining()});
    const auto size_of = [&one](std::size_t count) {
      return one.bounds[one.next + count] - one.bounds[one.next];
    };
    while (sent_count_ < count_max && size_of(sent_count_) < parcel_size_max) ++sent_count_;
    destination_.send({.parcel = one.parcel, .is_mandatory = is_mandatory_},
                      std::string_view{one.encoded}.substr(one.bounds[one.next], size_of(sent_count_)));
  }

  // A destination that takes little gets little, and one that takes nothing is asked less often.
  void on_response(std::int64_t now) {
    constexpr std::int64_t delay_min = 10, delay_max = 500;
    const auto accepted = destination_.at().total - std::exchange(total_, destination_.at().total);
    if (accepted > sent_count_)
      throw destination_failure{"destination: it accepted more messages than were sent"};
    batches_.front().next += accepted;
    counts_.pending -= accepted;
    counts_.forwarded += accepted;
    window_ = accepted == sent_count_ ? std::min(8 * window_, parcel_count_max) : accepted + 1;
    retry_delay_ = accepted != 0 ? 0 : next_backoff(retry_delay_, delay_min, delay_max);
    retry_at_ = now + retry_delay_;
    sent_count_ = 0;
  }

  message_rewriter rewriter_;
  position_client& destination_;
  const bool is_mandatory_;
  const bool gets_parcels_;  // Otherwise, each message comes alone, and its position is its tag.
  std::uint64_t total_;      // the destination's, before the request under way
  std::deque<batch> batches_;
  std::size_t sent_count_ = 0, window_ = parcel_count_max;
  std::int64_t retry_at_ = 0, retry_delay_ = 0;
};

}  // namespace

std::unique_ptr<link_transfer> make_parcel_transfer(const link_spec& spec, const link_peers& peers,
                                                    position_client& destination) {
  return std::make_unique<parcel_transfer>(spec, peers, destination);
}

}  // namespace posthorn::gateway
