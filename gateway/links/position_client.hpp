// Sends a link's requests to its actor at a Posthorn destination (gateway/core/link_actor.hpp), one at a time.
//
// A failover may lose a request or its response. The client then sends an empty request with the same serial
// number. Only one of the two takes effect, and the response says how far the destination has got.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include "gateway/links/link_client.hpp"

namespace posthorn::gateway {

class position_client {
public:
  // It takes over the deliveries and confirms of `client`, which is open, and asks for a new epoch.
  position_client(link_client& client, std::uint64_t link);
  position_client(const position_client&) = delete;
  position_client& operator=(const position_client&) = delete;

  // Returns true if the last request has its response.
  [[nodiscard]] bool is_idle() const noexcept { return !is_waiting_; }
  [[nodiscard]] const link_position& at() const noexcept { return last_.at; }
  // Returns why the destination takes no messages, or an empty string.
  [[nodiscard]] std::string obstacle() const;

  // `messages` are encoded by `append_to_parcel`. It fills in the link, epoch and serial of the head.
  void send(parcel_head head, std::string_view messages = {});
  void step(std::int64_t now);

private:
  void on_response(const parcel_message& message);

  link_client& client_;
  const std::uint64_t link_;
  parcel_response last_;
  std::uint64_t number_ = 0;  // of the last publish
  bool is_waiting_ = false;
  std::optional<bool> confirm_;  // of that publish, until `step` has set the timer
  std::int64_t now_ = 0, sent_at_ = 0, answered_at_ = 0, idle_at_ = 0, retry_at_ = INT64_MAX, timeout_ = 0;
  std::int64_t give_up_at_ =
      INT64_MAX;  // It counts from the first confirm, because an upload may take any time.
};

}  // namespace posthorn::gateway
