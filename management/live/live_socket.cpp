#include "management/live/live_socket.hpp"

#include "base/readable_text.hpp"

#include <boost/asio/async_result.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/post.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/websocket/stream.hpp>

#include <algorithm>
#include <deque>
#include <optional>
#include <span>
#include <utility>

namespace posthorn::http {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace websocket = beast::websocket;

// A transport as Beast wants it. One read and one write may be under way, and keep the transport, for Beast sends pings of its own
// that nobody waits for.
class live_stream {
public:
  using executor_type = asio::any_io_executor;

  live_stream(net::transport bytes, std::string first)
      : its_{std::make_shared<octets>(std::move(bytes), std::move(first))} {}

  executor_type get_executor() { return its_->bytes.get_executor(); }
  void close() { its_->bytes.close(); }
  // `call` runs when a completion handler throws. The exception then continues to the event loop, which reports it.
  void on_exception(std::function<void()> call) { its_->on_exception = std::move(call); }
  void finish() {
    its_->bytes.finish_sending();
    its_->bytes.close();
  }

  template <class Buffers, class Token>
  auto async_read_some(const Buffers& into, Token&& token) {
    return asio::async_initiate<Token, void(beast::error_code, std::size_t)>(
        [its = its_](auto handler, const Buffers& all) {
          its->read(first_room(all), shared(std::move(handler)));
        },
        token, into);
  }
  template <class Buffers, class Token>
  auto async_write_some(const Buffers& from, Token&& token) {
    return asio::async_initiate<Token, void(beast::error_code, std::size_t)>(
        [its = its_](auto handler, const Buffers& all) {
          // In one piece, so that the head of a frame does not travel alone, and the same octets are tried again.
          its->out.resize(std::min(asio::buffer_size(all), write_max));
          asio::buffer_copy(asio::buffer(its->out), all);
          its->write(shared(std::move(handler)));
        },
        token, from);
  }

private:
  static constexpr std::size_t write_max = std::size_t{64} << 10;
  using heard = std::function<void(beast::error_code, std::size_t)>;

  struct octets : std::enable_shared_from_this<octets> {
    octets(net::transport b, std::string f) : bytes{std::move(b)}, first{std::move(f)} {}

    template <class Work>
    void guarded(const Work& work) {
      try {
        work();
      } catch (...) {
        if (on_exception) on_exception();
        throw;
      }
    }
    void tell(heard to, beast::error_code failed, std::size_t size) {
      asio::post(bytes.get_executor(), [self = shared_from_this(), to = std::move(to), failed, size] {
        self->guarded([&] { to(failed, size); });
      });
    }
    void read(asio::mutable_buffer into, heard to) {
      if (!first.empty()) {
        const auto size = asio::buffer_copy(into, asio::buffer(first));
        first.erase(0, size);
        return tell(std::move(to), {}, size);
      }
      beast::error_code failed;
      const auto size = bytes.read_some({static_cast<std::byte*>(into.data()), into.size()}, failed);
      if (failed != asio::error::would_block) return tell(std::move(to), failed, size);
      bytes.wait_to_read(
          [self = shared_from_this(), into, to = std::move(to)](beast::error_code ended) mutable {
            self->guarded([&] { ended ? to(ended, 0) : self->read(into, std::move(to)); });
          });
    }
    void write(heard to) {
      beast::error_code failed;
      const auto size = bytes.write_some(std::span<const char>{out}, failed);
      if (failed != asio::error::would_block) return tell(std::move(to), failed, size);
      bytes.wait_to_write([self = shared_from_this(), to = std::move(to)](beast::error_code ended) mutable {
        self->guarded([&] { ended ? to(ended, 0) : self->write(std::move(to)); });
      });
    }

    net::transport bytes;
    std::string first;  // that was read before
    std::string out;    // that is being sent
    std::function<void()> on_exception;
  };

  template <class Buffers>
  static asio::mutable_buffer first_room(const Buffers& all) {
    for (auto at = asio::buffer_sequence_begin(all); at != asio::buffer_sequence_end(all); ++at) {
      if (const asio::mutable_buffer one{*at}; one.size() > 0) return one;
    }
    return {};
  }
  // Beast's handlers can only be moved.
  template <class Handler>
  static heard shared(Handler handler) {
    return [kept = std::make_shared<Handler>(std::move(handler))](
               beast::error_code failed, std::size_t size) { (*kept)(failed, size); };
  }

  std::shared_ptr<octets> its_;
};

// Beast closes what it was given by these, which it finds by the type.
void beast_close_socket(live_stream& stream) { stream.close(); }
void teardown(beast::role_type, live_stream& stream, beast::error_code& failed) {
  stream.finish();
  failed = {};
}
template <class Handler>
void async_teardown(beast::role_type, live_stream& stream, Handler&& handler) {
  stream.finish();
  asio::post(stream.get_executor(), [kept = std::make_shared<std::decay_t<Handler>>(
                                         std::forward<Handler>(handler))] { (*kept)(beast::error_code{}); });
}

namespace {

class beast_socket final : public live_socket, public std::enable_shared_from_this<beast_socket> {
public:
  beast_socket(net::transport bytes, std::string first, ears to)
      : stream_{std::move(bytes), std::move(first)}, ears_{std::move(to)} {
    stream_.read_message_max(text_max);
    stream_.auto_fragment(false);
    stream_.set_option(websocket::stream_base::timeout{std::chrono::seconds{10}, 2 * ping_interval, true});
  }

  void start(const request& asked, const std::string& protocol) {
    stream_.next_layer().on_exception([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->end(internal_error);
    });
    stream_.set_option(websocket::stream_base::decorator([protocol](websocket::response_type& answer) {
      answer.set(beast::http::field::server, "Posthorn");
      answer.set(beast::http::field::sec_websocket_protocol, protocol);
    }));
    beast::http::request<beast::http::empty_body> wanted{beast::http::verb::get, asked.path, 11};
    wanted.set(beast::http::field::host, asked.host);
    wanted.set(beast::http::field::connection, "upgrade");
    wanted.set(beast::http::field::upgrade, "websocket");
    wanted.set(beast::http::field::sec_websocket_version, "13");
    wanted.set(beast::http::field::sec_websocket_key, asked.web_socket_key);
    stream_.async_accept(wanted, [self = shared_from_this()](beast::error_code failed) {
      if (failed) return self->end(failed.message());
      self->is_open_ = true;
      self->guarded([&] {
        self->ears_.on_open({});
        self->read();
        self->write();
      });
    });
  }

  void send(live_frame frame) override {
    if (is_over_ || goodbye_) return;
    unsent_ += frame.octets.size();
    waiting_.push_back(std::move(frame));
    write();
  }
  std::size_t unsent() const override { return unsent_; }
  void drop_waiting() override {
    while (waiting_.size() > (is_writing_ ? 1U : 0U)) {
      unsent_ -= waiting_.back().octets.size();
      waiting_.pop_back();
    }
  }
  void close(unsigned code, const std::string& reason) override {
    if (goodbye_) return;
    // A frame that closes has room for 123 octets.
    goodbye_ = websocket::close_reason{static_cast<websocket::close_code>(code),
                                       std::string{cut_between_characters(reason, 120)}};
    write();
  }
  void cut() override { stream_.next_layer().close(); }

private:
  static constexpr const char* internal_error = "an internal error";

  // Beast may post a completion handler instead of calling it from the stream's, so each needs its own guard.
  template <class Work>
  void guarded(const Work& work) {
    try {
      work();
    } catch (...) {
      end(internal_error);
      throw;
    }
  }
  void on_message() {
    const auto octets = in_.data();
    std::string text{static_cast<const char*>(octets.data()), octets.size()};
    const bool is_text = stream_.got_text();
    in_.consume(in_.size());
    if (!is_text)
      close(websocket::close_code::unknown_data, "only text messages are accepted, not binary ones");
    else if (!goodbye_)
      ears_.on_text(std::move(text));
    read();
  }
  void read() {
    stream_.async_read(in_, [self = shared_from_this()](beast::error_code failed, std::size_t) {
      if (failed) return self->end(failed.message());
      self->guarded([&] { self->on_message(); });
    });
  }
  void write() {
    if (is_writing_ || is_over_ || !is_open_) return;
    if (waiting_.empty()) {
      if (!goodbye_) return;
      is_writing_ = true;
      return stream_.async_close(*goodbye_, [self = shared_from_this()](beast::error_code) {
        self->end("it was closed: " +
                  std::string{self->goodbye_->reason.data(), self->goodbye_->reason.size()});
      });
    }
    is_writing_ = true;
    const auto& frame = waiting_.front();
    stream_.binary(frame.is_binary);
    stream_.async_write(asio::buffer(frame.octets),
                        [self = shared_from_this()](beast::error_code failed, std::size_t) {
                          self->is_writing_ = false;
                          if (failed) return self->end(failed.message());
                          self->unsent_ -= self->waiting_.front().octets.size();
                          self->waiting_.pop_front();
                          self->guarded([&] { self->write(); });
                        });
  }
  void end(const std::string& why) {
    if (std::exchange(is_over_, true)) return;
    stream_.next_layer().close();
    const auto told = std::exchange(ears_, {});
    told.on_end(why);
  }

  websocket::stream<live_stream, false> stream_;
  ears ears_;
  beast::flat_buffer in_;
  std::deque<live_frame> waiting_;  // the first one is being sent
  std::size_t unsent_ = 0;
  std::optional<websocket::close_reason> goodbye_;
  bool is_open_ = false, is_writing_ = false, is_over_ = false;
};

}  // namespace

std::shared_ptr<live_socket> live_socket::open(net::transport bytes, std::string first, const request& asked,
                                               std::string protocol, ears to) {
  auto out = std::make_shared<beast_socket>(std::move(bytes), std::move(first), std::move(to));
  out->start(asked, protocol);
  return out;
}

}  // namespace posthorn::http
