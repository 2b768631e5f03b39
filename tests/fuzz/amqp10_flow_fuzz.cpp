// Drives the flow control of AMQP 1.0 across the wrap-around, beside a model that counts in 64 bits. The input is a
// sequence of steps of three bytes. Frames stay in flight until a step delivers them.
//
// Beyond not crashing, this must hold:
//   1. The sender has exactly the credit that the last flow it received leaves it.
//   2. The receiver accepts every transfer of a sender that keeps to its credit, and none beyond its highest limit.
//   3. A drain or an echo is answered once, after the source's confirmation, and a drain leaves no credit.
//   4. A disposition settles exactly the unsettled deliveries in its range.
#include "gateway/amqp10/flow_control.hpp"
#include "gateway/amqp10/unsettled.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <deque>
#include <set>

namespace {

using namespace posthorn;
using namespace posthorn::amqp10;
using fuzz::require;

constexpr std::uint64_t start = (std::uint64_t{1} << 32) - 5;

std::uint32_t on_wire(std::uint64_t number) { return static_cast<std::uint32_t>(number); }

class link_model {
public:
  void step(std::uint8_t action, std::uint8_t a, std::uint8_t b) {
    switch (action % 7) {
      case 0: grant(a, (b & 1) != 0, (b & 2) != 0); break;
      case 1: deliver_flow(); break;
      case 2: send((a & 1) != 0); break;
      case 3: receive(); break;
      case 4: confirm(); break;
      case 5: answer((a & 1) != 0); break;
      default: settle(next_id_ + 8 - a, b); break;
    }
    require(sender_.delivery_count() == on_wire(sent_), "the sender counts its deliveries");
    require(sender_.credit() == limit_ - std::min(limit_, sent_), "the sender's credit is exact");
    require(receiver_.next() == on_wire(received_), "the receiver counts the deliveries");
    require(receive_window{receiver_}.use() == (received_ < limit_max_), "the receiver's limit is exact");
  }

private:
  struct granted {
    std::uint64_t seen;
    std::uint32_t credit;
    bool drain, echo;
  };

  void grant(std::uint32_t credit, bool drain, bool echo) {
    receiver_.grant(credit);
    limit_max_ = std::max(limit_max_, received_ + credit);
    to_sender_.push_back({received_, credit, drain, echo});
  }

  void deliver_flow() {
    if (to_sender_.empty()) return;
    const auto flow = to_sender_.front();
    to_sender_.pop_front();
    sender_.on_flow(flow.seen == start ? std::nullopt : std::optional{on_wire(flow.seen)}, flow.credit,
                    flow.drain, flow.echo);
    limit_ = flow.seen + flow.credit;
    drains_ = flow.drain;
    is_asked_ = is_asked_ || flow.drain || flow.echo;
    is_confirmed_ = false;
  }

  void send(bool is_settled) {
    if (sent_ >= limit_) return;
    sender_.use();
    ++sent_;
    to_receiver_.emplace_back();
    require(unsettled_.add(is_settled ? 0 : next_id_, 0) == on_wire(next_id_), "delivery ids have no gaps");
    if (!is_settled) open_ids_.insert(next_id_);
    ++next_id_;
  }

  void receive() {
    if (to_receiver_.empty()) return;
    const auto count = to_receiver_.front();
    to_receiver_.pop_front();
    received_ = count.value_or(received_ + 1);
    if (count) return receiver_.on_flow(on_wire(*count));
    require(receiver_.use(), "a transfer within the credit is accepted");
  }

  void confirm() {
    sender_.set_confirmed(true);
    is_confirmed_ = true;
  }

  void answer(bool has_waiting) {
    const bool is_due = is_asked_ && is_confirmed_ && !(drains_ && has_waiting && sent_ < limit_);
    require(sender_.take_flow(has_waiting) == is_due, "a flow is sent when it is due");
    if (!is_due) return;
    is_asked_ = false;
    if (drains_) sent_ = std::max(sent_, limit_);
    to_receiver_.emplace_back(sent_);
  }

  void settle(std::uint64_t first, std::uint64_t more) {
    unsettled_.remove_if(on_wire(first), on_wire(first + more), [&](std::uint32_t id, const auto& one) {
      require(id == on_wire(one.tag) && one.tag - first <= more, "a settled delivery is in the range");
      require(open_ids_.erase(one.tag) == 1, "a delivery is settled once");
      return true;
    });
    require(open_ids_.lower_bound(first) == open_ids_.upper_bound(first + more),
            "the whole range is settled");
  }

  link_credit sender_{on_wire(start)};
  receive_window receiver_{on_wire(start)};
  unsettled_deliveries unsettled_{on_wire(start)};

  std::deque<granted> to_sender_;
  std::deque<std::optional<std::uint64_t>>
      to_receiver_;  // a flow's delivery count, or nullopt for a transfer
  std::uint64_t sent_ = start, received_ = start, limit_ = start, limit_max_ = start, next_id_ = start;
  std::set<std::uint64_t> open_ids_;
  bool drains_ = false, is_asked_ = false, is_confirmed_ = false;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  link_model model;
  for (std::size_t at = 0; at + 3 <= size; at += 3) model.step(data[at], data[at + 1], data[at + 2]);
  return 0;
}
