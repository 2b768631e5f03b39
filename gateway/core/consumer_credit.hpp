// The message credit of one consumer, as its connection counts it.
//
// The queue enforces the credit, so a delivery finds none only if the client has lowered it meanwhile. That delivery
// is requeued, and starts a *recall*: the queue is stopped, and all deliveries until its report are requeued, too, so
// that none overtakes another.
//
// Threads   a plain value.
#pragma once

#include "broker/messages.hpp"

#include <cstdint>
#include <utility>

namespace posthorn::gateway {

class consumer_credit {
public:
  enum class report_kind : std::uint8_t {
    outdated,
    recalled,  // The queue needs the current grant again.
    echo,
    drained,
  };

  void set(std::uint32_t count, bool drains, bool wants_report) noexcept {
    count_ = count;
    drains_ = drains;
    wants_report_ = drains || wants_report;
    if (!is_recalling_) ++report_number_;
  }

  [[nodiscard]] bool allows_delivery() const noexcept { return count_ != 0 && !is_recalling_; }
  void on_delivered() noexcept {
    --count_;
    ++seen_count_;
  }
  // Returns true if this starts a recall, so that the queue needs the current grant.
  [[nodiscard]] bool on_requeued() noexcept {
    ++seen_count_;
    if (std::exchange(is_recalling_, true)) return false;
    ++report_number_;
    return true;
  }
  // The consumer starts again at another port, which counts from 0.
  void on_restarted() noexcept { seen_count_ = 0; }

  [[nodiscard]] message_grant current_grant(consumer_id to) const noexcept {
    if (is_recalling_) return {to, 0, {report_number_, false}};
    return {to, seen_count_ + count_, {wants_report_ ? report_number_ : 0, drains_}};
  }

  [[nodiscard]] report_kind on_report(std::uint64_t number) noexcept {
    if (number != report_number_) return report_kind::outdated;
    ++report_number_;
    if (std::exchange(is_recalling_, false)) return report_kind::recalled;
    wants_report_ = false;
    if (!std::exchange(drains_, false)) return report_kind::echo;
    count_ = 0;
    return report_kind::drained;
  }

private:
  std::uint64_t seen_count_ = 0;  // The deliveries that were passed to the client or requeued.
  std::uint64_t report_number_ = 0;
  std::uint32_t count_ = 0;
  bool drains_ = false, wants_report_ = false, is_recalling_ = false;
};

}  // namespace posthorn::gateway
