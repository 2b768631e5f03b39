#include "node/processes/run_connection.hpp"

#include "base/readable_text.hpp"
#include "node/config/process_setting.hpp"
#include "node/config/settings_file.hpp"

#include <sys/socket.h>
#include <unistd.h>
#include <boost/asio/read_until.hpp>

#include <utility>

namespace posthorn {

run_connection::run_connection(boost::asio::local::stream_protocol::socket socket)
    : socket_{std::move(socket)} {
  socket_.non_blocking(true);
}

void run_connection::read_request(std::function<void(process_setting)> on_request) {
  ucred peer{};
  socklen_t peer_size = sizeof peer;
  // A group that may read the store can also read the token. That must not let it run code as the node.
  if (::getsockopt(socket_.native_handle(), SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) != 0 ||
      peer.uid != ::geteuid())
    return send(run_reply::refused, "only the user that runs the node can start a program");
  auto on_line = [self = shared_from_this(), accept = std::move(on_request)](boost::system::error_code failed,
                                                                             std::size_t size) {
    if (failed) return self->send(run_reply::refused, "the request is incomplete or too large");
    auto process = read_process_setting(value_from_toml(std::exchange(self->request_, {}).substr(0, size)));
    if (!process) return self->send(run_reply::refused, process.error().text);
    accept(std::move(*process));
  };
  boost::asio::async_read_until(socket_, boost::asio::dynamic_buffer(request_, run_line_size_max), '\n',
                                std::move(on_line));
}

void run_connection::await_leave(std::function<void()> on_leave) {
  request_.resize(1);
  socket_.async_read_some(boost::asio::buffer(request_),
                          [self = shared_from_this(), leave = std::move(on_leave)](boost::system::error_code,
                                                                                   std::size_t) { leave(); });
}

void run_connection::send(run_reply kind, std::string_view text) {
  if (is_ending_ || (kind == run_reply::output && unsent_.size() > run_line_size_max)) return;
  is_ending_ = kind != run_reply::output;
  unsent_ += static_cast<char>(kind) + one_line(text) + '\n';
  if (!is_blocked_) flush();
}

void run_connection::flush() {
  boost::system::error_code failed;
  unsent_.erase(0, socket_.write_some(boost::asio::buffer(unsent_), failed));
  if ((failed && failed != boost::asio::error::would_block) || (is_ending_ && unsent_.empty()))
    return close();
  is_blocked_ = !unsent_.empty();
  if (!is_blocked_) return;
  socket_.async_wait(boost::asio::socket_base::wait_write,
                     [self = shared_from_this()](boost::system::error_code) { self->flush(); });
}

void run_connection::close() {
  is_ending_ = true;
  boost::system::error_code ignored;
  socket_.close(ignored);
}

}  // namespace posthorn
