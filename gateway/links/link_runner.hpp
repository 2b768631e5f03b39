// One link on this node: it connects, reconnects after failures, cleans up when it is deleted, and reports its
// state. Its actor in the supervision tree stands for it, so that a restart of the actor reconnects the link.
//
// Threads   the link thread. Times are in milliseconds.
#pragma once

#include "gateway/core/server_context.hpp"
#include "gateway/links/link_session.hpp"

namespace posthorn::gateway {

class link_socket;

// The state that all links of a node share. It outlives them.
struct link_context {
  server_context& server;
  boost::asio::io_context& io;
  std::shared_ptr<supervisor> tree{};
};

class link_runner {
public:
  link_runner(link_context& shared, link_spec spec);
  ~link_runner();
  link_runner(const link_runner&) = delete;
  link_runner& operator=(const link_runner&) = delete;

  // Call this several times a second.
  void tick();
  // The link is deleted, or has another source now. It has ended when its source is cleaned up, or after a minute.
  void retire(bool is_replaced);
  [[nodiscard]] bool is_retiring() const noexcept { return goal_ != link_goal::forward; }
  // A first attempt at cleaning up has failed.
  [[nodiscard]] bool cannot_clean_up() const noexcept {
    return goal_ == link_goal::clean_up && connect_at_ != 0;
  }
  [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }

  [[nodiscard]] const link_spec& spec() const noexcept { return spec_; }
  [[nodiscard]] const link_report& report() const noexcept { return report_; }

private:
  [[nodiscard]] std::size_t uri_count() const noexcept {
    return spec_.route.source.uris.size() + spec_.route.destination.uris.size() - 1;
  }
  void join_tree();
  void run(const std::function<void()>& work);
  void connect();
  link_end& open_end(const link_uri& uri, const char* role, bool is_amqp10);
  void step();
  [[nodiscard]] bool wants_messages(const topology& local) const;
  void disconnect();
  [[nodiscard]] bool disconnect_destination();
  void on_failure(const std::string& reason, bool is_at_destination = false);
  void delete_parameter();
  [[nodiscard]] std::optional<std::uint64_t> local_backlog() const;
  void update_report();
  void set_state(link_state state, const std::string& reason = {});

  link_context& shared_;
  node_context& node_;
  link_spec spec_;
  const std::shared_ptr<vhost_port> vhost_;
  const std::string actor_name_;
  link_report report_;

  std::vector<std::shared_ptr<link_socket>> sockets_;  // The source's is the first.
  std::shared_ptr<link_socket> failed_destination_;    // A holding session still encodes messages with it.
  std::optional<link_session> session_;
  std::uint64_t forwarded_at_connect_ = 0;  // by this session, before its current destination
  link_position position_;
  std::uint64_t earlier_forwarded_ = 0;                   // by the sessions that have ended
  std::size_t source_index_ = 0, destination_index_ = 0;  // Each counts through the URIs of its end.

  const std::shared_ptr<std::atomic<std::uint64_t>> actor_starts_ =
      std::make_shared<std::atomic<std::uint64_t>>();
  std::uint64_t known_starts_ = 1;
  link_goal goal_ = link_goal::forward;
  bool is_complete_ = false, has_ended_ = false;
  std::int64_t connect_at_ = 0, connected_at_ = 0, retired_at_ = 0, delete_at_ = 0, unblocked_at_ = 0,
               sampled_at_ = 0;
  std::size_t quick_retries_ = 0;
  std::uint64_t sampled_count_ = 0;
};

}  // namespace posthorn::gateway
