// One connection to another node, over TCP or through a tunnel (cluster/links/tunnels.hpp).
//
//   securing --TLS is complete--> agreeing --carry--> carrying --close--> closed
//   securing or agreeing --linger--> lingering --the other side closes, or time is up--> closed
//
// A lingering connection has sent its last message and keeps reading, because closing a socket with unread
// bytes could destroy that message.
//
// An exception, also one that the owner throws, closes the connection.
//
// Ownership   shared with its pending socket operations. It does not call its owner after `linger` or
//             `close`.
// Threads     the cluster's. For a large transfer, it lends its socket and TLS state to a link thread, which
//             encrypts and sends, or receives and decrypts. It touches neither until they are returned.
#pragma once

#include "cluster/links/address.hpp"
#include "cluster/links/dial_errors.hpp"
#include "cluster/links/handshake_message.hpp"
#include "cluster/links/tls_stream.hpp"

#include <boost/asio/thread_pool.hpp>

namespace posthorn::cluster::linking {

class connection;
using connection_ptr = std::shared_ptr<connection>;

enum class direction : std::uint8_t { reading, writing };

class connection_owner {
public:
  virtual ~connection_owner() = default;

  virtual void on_secure(connection& from) = 0;
  virtual void on_greeting(connection& from, const handshake_message& message) = 0;
  // Is called after each read of a connection that carries a lane, also if no frame is complete. It throws
  // only before it has handled any frame.
  virtual void on_frames(connection& from, std::vector<addressed_frame>& arrived) = 0;
  // A connection that carried a lane has closed. If the error is `corrupted`, the lane cannot be resumed.
  virtual void on_cut(connection& from, const error& why) = 0;
  // Replaces `on_cut` after an exception, and is called in the catch block. The lane has counted the frames
  // in `unhandled`, so the other side does not send them again.
  virtual void on_exception(connection& from, direction during, std::vector<addressed_frame>& unhandled) = 0;
};

// All connections of a thread share this.
struct connection_context {
  static constexpr std::size_t transfer_size = std::size_t{256} << 10U;

  credentials proof;
  connection_owner& owner;
  std::vector<std::byte> wire = std::vector<std::byte>(transfer_size);
  std::array<std::byte, tls_stream::record_size_max> plain{};
  std::unique_ptr<boost::asio::thread_pool> link_threads{};  // if null, all transfers run inline
};

struct traffic {
  std::uint64_t sent = 0, received = 0;
};

class connection : public std::enable_shared_from_this<connection> {
public:
  // Called once with the result of the handshake, unless `close` aborts it.
  using outcome_handler = std::function<void(const result<store_id>&)>;

  // With `lane_wanted`, this is an outgoing connection that is still to be dialed. Without it, the socket was
  // accepted. For `key_index`, see `tls_stream`.
  connection(connection_context& context, tcp::socket socket, std::optional<std::size_t> lane_wanted,
             outcome_handler on_outcome, std::size_t key_index = 0);

  void dial(const tcp::endpoint& to);
  void begin();

  // A connection through a tunnel has no open socket. `send` returns the number of bytes that it has taken.
  void begin_in_tunnel(std::function<std::size_t(std::string_view)> send);
  void on_tunnel_data(std::span<const std::byte> wire);
  void on_tunnel_room();
  void leave_tunnel();
  [[nodiscard]] bool is_in_tunnel() const noexcept { return tunnel_ != nullptr; }
  // Returns true if a direct connection should replace this one.
  [[nodiscard]] bool yields_to_direct() const noexcept;
  [[nodiscard]] bool is_closed() const noexcept { return phase_ == phase::closed; }

  [[nodiscard]] bool is_shaking_hands() const noexcept { return phase_ <= phase::lingering; }
  [[nodiscard]] std::size_t lane_index() const noexcept {
    return lane_wanted_.value_or(other_ ? other_->lane_index : small_lane);
  }
  // Returns the `hello` that the other side sent as its first handshake message.
  [[nodiscard]] const hello& other() const { return other_.value(); }

  void say(const handshake_message& message);
  void linger(const result<store_id>& outcome);
  // `frames` and `counted` must stay alive until the connection is closed.
  void carry(lane& frames, traffic& counted);
  void close();

  // Writes the pending output after all other work of this event loop iteration.
  void flush_soon();
  // Ends a connection that is silent for too long, or whose handshake takes too long.
  void pass_time(std::chrono::microseconds passed, std::chrono::microseconds silence_max);

private:
  enum class phase : std::uint8_t { securing, agreeing, lingering, carrying, closed };

  // The outcome of one read or write of the socket.
  struct transferred {
    std::size_t wire_size = 0, plain_size = 0;
    bool is_broken = false;
    result<void> tls{};
  };
  // A read may complete a record that an earlier one began, and needs space for another to find that there is none.
  using plain_buffer =
      std::array<std::byte, connection_context::transfer_size + 2 * tls_stream::record_size_max>;

  template <class Work>
  void guarded(direction during, Work&& work);
  void on_connected(const tcp::endpoint& to, boost::system::error_code failure);
  void begin_handshake();
  void wait_for_octets();
  void on_readable();
  void receive();
  void on_received(std::span<const std::byte> wire);
  void on_decrypted(const transferred& done);
  void hand_on(const result<void>& decoded);
  bool turns_stranger_away(std::span<const std::byte> first);
  result<void> decode(std::span<const std::byte> wire);
  result<void> read_greetings(std::span<const std::byte> plain);
  void flush();
  void on_sent(const transferred& done);
  void lend(direction during, std::size_t plain_size);
  void take_back(direction during, const transferred& done, const std::optional<std::string>& thrown);
  // These two may run on a link thread.
  transferred receive_and_decrypt(int descriptor);
  transferred encrypt_and_send(int descriptor, std::size_t plain_size);
  void tell(const result<store_id>& outcome);
  void fail(const error& why);

  connection_context& context_;
  tcp::socket socket_;
  std::function<std::size_t(std::string_view)> tunnel_;
  const std::optional<std::size_t> lane_wanted_;
  outcome_handler on_outcome_;
  tls_stream tls_;
  phase phase_ = phase::securing;
  std::chrono::microseconds age_{0}, silence_{0};
  bool has_begun_ = false, will_flush_ = false;
  std::size_t output_sent_ = 0;

  std::unique_ptr<plain_buffer> plain_;  // null until it carries a lane
  bool is_lent_ = false, is_read_deferred_ = false, is_flush_deferred_ = false;
  unsigned size_checks_left_ =
      0;  // after a large read, this many further ones first ask the socket for their size

  std::size_t handshake_size_ = 0;
  std::string greetings_in_, greetings_out_;
  std::optional<hello> other_;

  lane* lane_ = nullptr;
  traffic* counted_ = nullptr;
  std::vector<addressed_frame> arrived_;
};

}  // namespace posthorn::cluster::linking
