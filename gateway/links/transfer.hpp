// Moves the deliveries of a link's source to its destination, and says when they can be acknowledged.
//
// Threads   a plain value. Times are in milliseconds.
// Limits    the source's prefetch. The owner also stops reading the source while `buffered_size` is large.
#pragma once

#include "gateway/links/link_end.hpp"
#include "gateway/links/link_headers.hpp"

namespace posthorn::gateway {

class link_transfer {
public:
  link_transfer() = default;
  virtual ~link_transfer() = default;
  link_transfer(const link_transfer&) = delete;
  link_transfer& operator=(const link_transfer&) = delete;

  // `date` is the wall clock.
  virtual void on_delivery(std::uint64_t tag, const parcel_message& message, std::int64_t date) = 0;
  // Sends what can be sent. The owner calls it after every event.
  virtual void step(std::int64_t now) = 0;
  // Returns why the destination takes no messages, or an empty string.
  [[nodiscard]] virtual std::string obstacle() const = 0;
  // Continues on a new connection to the destination, and sends the unconfirmed messages again.
  virtual void resume(link_end& /*destination*/) {}

  struct counters {
    std::uint64_t forwarded = 0, pending = 0;  // messages
    std::size_t buffered_size = 0;
    std::uint64_t done_tag = 0;  // The deliveries up to this one can be acknowledged.
    link_position done_at{};     // In the source's parcels, if the destination does not store that.
  };
  [[nodiscard]] const counters& counts() const noexcept { return counts_; }
  // It forwards no more than this many messages in all.
  void limit_to(std::uint64_t count) noexcept { limit_ = count; }
  [[nodiscard]] std::uint64_t remaining() const noexcept {
    return limit_ - std::min(limit_, counts_.forwarded);
  }

protected:
  [[nodiscard]] static link_parcel parcel_in(const parcel_message& delivered) {
    if (delivered.exchange != parcel_exchange)
      throw link_failure{"source: a message is too large for a parcel"};
    auto parcel = read_parcel(delivered.body);
    if (!parcel) throw link_failure{"source: " + parcel.error().text};
    if (parcel->messages.empty()) throw link_failure{"source: it sent an empty parcel"};
    return std::move(*parcel);
  }

  counters counts_;

private:
  std::uint64_t limit_ = UINT64_MAX;
};

class position_client;

// Publishes each message, as any AMQP client would. It takes over the confirms of `destination`. The arguments of
// both functions outlive the result.
[[nodiscard]] std::unique_ptr<link_transfer> make_plain_transfer(const link_spec& spec,
                                                                 const link_peers& peers,
                                                                 link_end& destination, bool gets_parcels);
// Exactly once, unless the source speaks AMQP 1.0. `destination` had its first response before the source was
// asked for parcels.
[[nodiscard]] std::unique_ptr<link_transfer> make_parcel_transfer(const link_spec& spec,
                                                                  const link_peers& peers,
                                                                  position_client& destination);

}  // namespace posthorn::gateway
