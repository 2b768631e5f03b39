// A link from its connecting to its failure or end, without the sockets.
//
//   connecting --> declaring --> running --> releasing --> deleting --> done
//
// Threads   a plain value. Times are in milliseconds.
// Errors    `link_failure`. Only `close` and the reports may be used afterwards.
#pragma once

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
    link_client& source;
    link_client* destination;  // Null for the goal `clean_up`.
    link_client* counter;      // A local connection that stores the count of `src-delete-after`; else null.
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
  // Requeues what the link has not forwarded, without counting failed deliveries.
  void close();

  [[nodiscard]] bool has_started() const noexcept { return has_started_; }
  [[nodiscard]] bool is_done() const noexcept { return phase_ == phase::done; }
  [[nodiscard]] bool is_exactly_once() const noexcept { return positions_.has_value(); }
  [[nodiscard]] const link_position& position() const noexcept {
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
  enum class phase : std::uint8_t { connecting, declaring, running, releasing, deleting, done };
  enum class consumer : std::uint8_t { none, taking, cancelling, ending };

  void declare(const moment& at);
  [[nodiscard]] bool is_declared() const;
  void start_transfer();
  void run(const moment& at);
  void steer_consumer(bool wants_messages);
  void consume(link_request::mode mode);
  void cancel();
  [[nodiscard]] bool is_count_stored();
  void release();

  const link_spec& spec_;
  link_client& source_;
  const ends clients_;
  link_goal goal_;
  const link_position earlier_position_;
  phase phase_ = phase::connecting;
  std::int64_t date_ = 0, inspect_at_ = 0;
  bool has_started_ = false;

  link_peers peers_;
  source_queue queue_;
  std::optional<binding_mirror> bindings_;
  std::optional<position_client> positions_, counter_;
  std::unique_ptr<link_transfer> transfer_;

  const std::string consumer_tag_;
  consumer consumer_ = consumer::none;
  bool may_have_parcel_ = false;
  std::uint64_t acknowledged_ = 0;  // a delivery tag
  std::uint64_t count_base_ = 0;    // what earlier sessions have counted towards `src-delete-after`
};

}  // namespace posthorn::gateway
