// A link from its connecting to its failure or end, without the sockets.
//
//   connecting --> declaring --> running --> releasing --> deleting --> done
//                      ^            |
//                      +-- holding <+    Only the destination has failed.
//
// Threads   a plain value. Times are in milliseconds.
// Errors    `link_failure`. Only `hold`, `close` and the reports may be used afterwards.
#pragma once

#include "gateway/links/amqp10_end.hpp"
#include "gateway/links/declarations.hpp"
#include "gateway/links/position_client.hpp"
#include "gateway/links/transfer.hpp"

namespace posthorn::gateway {

enum class link_goal : std::uint8_t {
  forward,
  finish,    // The link is deleted. It forwards what it has taken, and cleans up at the source.
  clean_up,  // The same without the destination, so its parcel is requeued.
};

class link_session {
public:
  struct ends {
    link_end& source;
    link_end* destination;  // Null for the goal `clean_up`.
    link_client* counter;   // A local connection that stores the count of `src-delete-after`; else null.
  };
  // The node's state at the time of a step.
  struct moment {
    std::int64_t now = 0, date = 0;
    const topology& local;
    bool wants_messages = true;  // False while a federated queue has messages or no free consumer.
  };

  // `spec` and the clients outlive it. `position` is the last one that an earlier session has seen.
  link_session(const link_spec& spec, ends clients, link_goal goal, const link_position& position);
  link_session(const link_session&) = delete;
  link_session& operator=(const link_session&) = delete;

  // Call this after every event, and several times a second.
  void step(const moment& at);
  void finish() noexcept { goal_ = std::max(goal_, link_goal::finish); }
  // Requeues what the link has not forwarded. RabbitMQ before 4.3 counts that as a failed delivery.
  void close();
  // Call this after a failure of the destination, to keep the source and its messages [link 7]. Returns false
  // if there is nothing to keep. The last destination that ran has to live until `is_holding` is false again.
  [[nodiscard]] bool hold();
  void replace_destination(link_end& destination) noexcept { clients_.destination = &destination; }

  [[nodiscard]] bool is_holding() const noexcept { return transfer_ && phase_ < phase::running; }
  [[nodiscard]] bool needs_destination() const noexcept {
    return is_holding() && clients_.destination == nullptr;
  }
  [[nodiscard]] bool uses(const link_end& end) const noexcept {
    return &end == &source_ || &end == clients_.destination || &end == clients_.counter;
  }
  // The number of messages that the source requeues if the session ends now. A parcel stays reserved instead.
  [[nodiscard]] std::uint64_t held_count() const noexcept {
    return takes_parcels_ || !acknowledges() ? 0 : counts().pending;
  }

  [[nodiscard]] bool has_started() const noexcept { return has_started_; }
  [[nodiscard]] bool is_done() const noexcept { return phase_ == phase::done; }
  [[nodiscard]] bool is_exactly_once() const noexcept { return positions_ && takes_parcels_; }
  [[nodiscard]] const link_position& position() const noexcept {
    if (transfer_ && transfer_->counts().done_at.parcel != 0) return transfer_->counts().done_at;
    return positions_ && positions_->at().epoch != 0 ? positions_->at() : earlier_position_;
  }
  [[nodiscard]] link_transfer::counters counts() const noexcept {
    return transfer_ ? transfer_->counts() : link_transfer::counters{};
  }
  [[nodiscard]] std::optional<std::uint64_t> ready_at_source() const noexcept {
    const bool is_stream = position().parcel != 0 && position().parcel < parcel_id_min;
    return is_stream ? std::nullopt : queue_.ready_count;
  }
  [[nodiscard]] std::optional<std::uint64_t> remaining() const noexcept {
    return counter_ && transfer_ ? std::optional{transfer_->remaining()} : std::nullopt;
  }
  [[nodiscard]] std::string obstacle() const;

private:
  enum class phase : std::uint8_t { connecting, holding, declaring, running, releasing, deleting, done };
  enum class consumer : std::uint8_t { none, taking, cancelling, ending };

  void declare(const moment& at);
  void prepare_source(const moment& at);
  void prepare_destination();
  [[nodiscard]] bool is_declared() const;
  void start_transfer();
  void run(const moment& at);
  void steer_consumer(bool wants_messages);
  void consume(link_request::mode mode);
  void cancel();
  [[nodiscard]] bool is_count_stored();
  void release();
  [[nodiscard]] bool acknowledges() const noexcept {
    return takes_parcels_ || amqp10_source_ != nullptr ||
           spec_.route.options.ack_mode != link_ack_mode::no_ack;
  }

  const link_spec& spec_;
  link_end& source_;
  // One of these is the source, and the other is null.
  link_client* const amqp091_source_ = dynamic_cast<link_client*>(&source_);
  amqp10_end* const amqp10_source_ = dynamic_cast<amqp10_end*>(&source_);
  ends clients_;
  link_goal goal_;
  const link_position earlier_position_;
  phase phase_ = phase::connecting;
  std::int64_t date_ = 0, inspect_at_ = 0;
  bool has_started_ = false;

  link_peers peers_;
  std::pair<bool, std::uint32_t> destination_format_;  // its support of parcels, and its frame size
  source_queue queue_;
  std::optional<binding_mirror> bindings_;
  std::optional<position_client> positions_, counter_;
  std::unique_ptr<link_transfer> transfer_;

  const std::string consumer_tag_;
  consumer consumer_ = consumer::none;
  bool takes_parcels_ = false, may_have_parcel_ = false;
  std::uint64_t acknowledged_ = 0;  // a delivery tag
  std::uint64_t count_base_ = 0;    // what earlier sessions have counted towards `src-delete-after`
};

}  // namespace posthorn::gateway
