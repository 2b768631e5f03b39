#include "net/http/session.hpp"

#include "base/fault_injection.hpp"
#include "base/letter_case.hpp"
#include "net/http/authorization.hpp"
#include "net/http/foreign_page.hpp"
#include "net/http/forwarding.hpp"

#include <boost/asio/buffer.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/status.hpp>
#include <boost/beast/websocket/rfc6455.hpp>

#include <algorithm>
#include <array>
#include <span>
#include <utility>

namespace posthorn::http {

namespace asio = boost::asio;
namespace beast = boost::beast;
using beast::http::field;

namespace {

// Many clients read the response only after they have sent the body. So after a refusal the session discards the largest
// allowed body and this many bytes more.
constexpr std::uint64_t drained_extra_max = 4U << 20U;
// A client that has connected, begun a header or been refused counts as idle only after this time.
constexpr std::chrono::seconds eviction_grace{1};
constexpr std::chrono::milliseconds hang_up_poll_interval{100}, catch_up_poll_interval{20};
constexpr auto time_without_end = std::chrono::steady_clock::time_point::max();
// Every chunked body ends with at least "0\r\n\r\n". Beast fails an assertion if it is given four of these bytes.
constexpr std::size_t last_chunk_size_min = 5;
// A client that sends or takes a large body slower than this, in bytes a second, is cut off.
constexpr std::uint64_t rate_min = 64U << 10U;
// The first octet of a TLS record that carries a handshake. No request begins with it.
constexpr char tls_handshake_record = '\x16';
constexpr std::size_t read_size_max = std::size_t{32} << 10;
// A connection keeps a buffer of up to this size between requests.
constexpr std::size_t kept_buffer_size_max = 1024;
// An answer of up to this size is sent in one piece, with its head.
constexpr std::size_t joined_max = std::size_t{16} << 10;

std::chrono::milliseconds time_for(std::uint64_t size) {
  return std::chrono::milliseconds{static_cast<std::int64_t>(size * 1000 / rate_min)};
}

std::string_view view(beast::string_view text) { return {text.data(), text.size()}; }

// Load balancers, orchestrators and monitoring send these. They take a node that refuses them for dead.
bool is_probe(const request& asked) {
  const auto& path = asked.path;
  return asked.is_read() &&
         (path == "/" || path == "/healthz" || path == "/metrics" || path.starts_with("/metrics/") ||
          path.starts_with("/api/health/checks/") || path.starts_with("/api/healthchecks/") ||
          path.starts_with("/api/aliveness-test/"));
}

// A query may contain a token, and a body may contain a password.
bool is_anonymous_read(const request& asked) {
  return asked.is_read() && asked.authorization.empty() && asked.cookie.empty() &&
         asked.certified_user.empty() && asked.query.empty();
}

// The answer's first lines, up to the empty one.
std::string head_text_of(const response& answer, unsigned version, bool keep_alive) {
  constexpr std::size_t usual_size = 512;
  std::string out;
  out.reserve(usual_size);
  const auto add = [&out](std::string_view name, std::string_view value) {
    out.append(name).append(": ").append(value).append("\r\n");
  };
  const bool is_old = version < 11;
  out.append(is_old ? "HTTP/1.0 " : "HTTP/1.1 ").append(std::to_string(answer.status)).append(" ");
  out.append(view(beast::http::obsolete_reason(static_cast<beast::http::status>(answer.status))));
  out.append("\r\nServer: Posthorn\r\n");
  if (!answer.body.empty() || answer.events) add("Content-Type", answer.content_type);
  for (const auto& [name, value] : answer.headers) add(name, value);
  if (keep_alive == is_old) add("Connection", keep_alive ? "keep-alive" : "close");
  if (answer.status != 204 && answer.status != 304 && !answer.events)
    add("Content-Length", std::to_string(answer.body.size()));
  out.append("\r\n");
  return out;
}

response call_over_limit(const std::string& reason) {
  auto out = error_response(503, reason + ": try again");
  out.headers.emplace_back("Retry-After", "1");
  return out;
}

// The answer to a client whose request could not be read. Nothing: it is merely gone.
std::optional<response> answer_to(beast::error_code failure, std::uint64_t body_size_max) {
  using error = beast::http::error;
  if (failure == error::header_limit) return error_response(431, "the header is too large");
  if (failure == error::buffer_overflow)
    return error_response(431,
                          "the size line of a chunk, or the trailers after the last chunk, are too large");
  if (failure == error::body_limit) {
    return error_response(
        413, "the body is too large: at most " + std::to_string(body_size_max) + " bytes are accepted");
  }
  if (failure == error::bad_alloc) return call_over_limit("too many calls with large bodies are in progress");
  if (failure == error::end_of_stream || failure == error::partial_message) return std::nullopt;
  if (failure.category() == beast::http::make_error_code(error::end_of_stream).category()) {
    return error_response(400, "not an HTTP/1.1 request: " + failure.message());
  }
  return std::nullopt;
}

// Why a body that is still to come cannot be read, whatever is in it.
template <class Head>
std::optional<response> refusal_of_body(const Head& head) {
  const auto coding = view(head[field::content_encoding]);
  if (!coding.empty() && !is_same(coding, "identity")) {
    auto out = error_response(
        415, "the body is compressed (Content-Encoding: " + std::string{coding} + "): send it unencoded");
    out.headers.emplace_back("Accept-Encoding", "identity");
    return out;
  }
  const auto transfer = view(head[field::transfer_encoding]);
  if (!transfer.empty() && !is_same(transfer, "chunked")) {
    return error_response(
        501, "the transfer coding " + std::string{transfer} + " is not supported: only chunked is");
  }
  return std::nullopt;
}

}  // namespace

session::session(net::transport bytes, std::shared_ptr<session_context> owner, origin from,
                 std::string_view first)
    : bytes_{std::move(bytes)},
      owner_{std::move(owner)},
      from_{std::move(from)},
      is_new_{!from_.is_greeted},
      deadline_{bytes_.get_executor()},
      idle_from_{std::chrono::steady_clock::now() + eviction_grace} {
  buffer_.commit(asio::buffer_copy(buffer_.prepare(first.size()), asio::buffer(first)));
}

session::~session() {
  release_request();
  owner_->connections.remove(*this);
}

void session::start() {
  const bool may_call = owner_->calls.is_call != nullptr;
  pool_ = owner_->connections.enter(*this, may_call ? connection_pool::undecided : connection_pool::regular);
  asio::dispatch(bytes_.get_executor(), [self = shared_from_this()] { self->wait_for_request(); });
}

// These two run on other threads. An upgrade may move the socket meanwhile, but the timer stays.
void session::cut() {
  asio::post(deadline_.get_executor(), [self = shared_from_this()] { self->bytes_.close(); });
}

void session::evict() {
  asio::post(deadline_.get_executor(), [self = shared_from_this()] {
    self->is_evicted_ = true;
    if (self->pool_ == connection_pool::reserve || self->idle_from() != time_without_end)
      self->bytes_.close();
  });
}

// The timer is set anew only for an earlier time: a busy client moves its time with each request, and costs no timer.
void session::give(std::chrono::milliseconds timeout) {
  until_ = std::chrono::steady_clock::now() + timeout;
  if (!is_timed_ || until_ < deadline_.expiry()) set_timer(until_);
}

void session::rest() {
  until_ = time_without_end;
  // Polling for 10,000 waiting calls would take 100,000 system calls a second.
  if (is_call_ && !login_->is_pending) return;
  if (bytes_.has_hung_up()) {
    *is_gone_ = true;
    return;
  }
  const auto next = std::chrono::steady_clock::now() + hang_up_poll_interval;
  if (!is_timed_ || next < deadline_.expiry()) set_timer(next);
}

void session::on_timer() {
  is_timed_ = false;
  if (until_ == time_without_end) return rest();
  if (until_ <= std::chrono::steady_clock::now()) return bytes_.close();
  set_timer(until_);
}

void session::set_timer(std::chrono::steady_clock::time_point at) {
  is_timed_ = true;
  deadline_.expires_at(at);
  deadline_.async_wait([weak = weak_from_this()](error_code cancelled) {
    const auto self = weak.lock();
    if (!cancelled && self) self->on_timer();
  });
}

// --- octets -------------------------------------------------------------------------------------------------------

// The bytes pass through the stack, so that a connection allocates only what it has received.
session::error_code session::receive() {
  std::array<std::byte, read_size_max> chunk;  // NOLINT(cppcoreguidelines-pro-type-member-init)
  error_code failure;
  const auto size = bytes_.read_some(chunk, failure);
  if (!failure) buffer_.commit(asio::buffer_copy(buffer_.prepare(size), asio::buffer(chunk.data(), size)));
  return failure;
}

void session::fill_when_ready(step next) {
  bytes_.wait_to_read([self = shared_from_this(), next](error_code failure) {
    if (!failure) failure = self->receive();
    if (failure == asio::error::would_block) return self->fill_when_ready(next);
    (self.get()->*next)(failure);
  });
}

void session::fill(step next) {
  const auto failure = receive();
  if (failure == asio::error::would_block) return fill_when_ready(next);
  // A client that sends without end must not keep others from this thread.
  asio::post(bytes_.get_executor(),
             [self = shared_from_this(), next, failure] { (self.get()->*next)(failure); });
}

void session::parse(bool whole, step next) {
  parses_whole_ = whole;
  parsed_ = next;
  parser_->eager(whole);
  on_filled({});
}

void session::on_filled(error_code failure) {
  const auto is_enough = [&] { return parses_whole_ ? parser_->is_done() : parser_->is_header_done(); };
  if (failure == asio::error::eof) {
    // The end of the connection may be that of the message.
    failure = {};
    if (parser_->got_some())
      parser_->put_eof(failure);
    else
      failure = beast::http::error::end_of_stream;
  }
  // Beast has no limit for chunk lines and trailers, and it applies the header's limit to each call separately. So it is
  // offered a bounded window, and must make progress within it.
  const auto& limits = owner_->limits;
  while (!failure) {
    if (!holds_large_ && parser_->get().body().size() > small_size_max()) return ask_gate();
    failure = reserve_body();
    if (failure || is_enough()) break;
    const bool is_in_header = !parser_->is_header_done();
    if (buffer_.size() < (!is_in_header && parser_->chunked() ? last_chunk_size_min : 1))
      return fill(&session::on_filled);
    // The request line and the header fields each have `header_size_max`.
    const std::size_t window =
        is_in_header ? 2 * std::size_t{limits.header_size_max} - header_size_ : limits.header_size_max;
    const bool fills_window = buffer_.size() >= window;
    const auto used = parser_->put(asio::buffer(buffer_.data(), window), failure);
    buffer_.consume(used);
    if (is_in_header) header_size_ += used;
    if (failure != beast::http::error::need_more) continue;
    if (!fills_window) return fill(&session::on_filled);
    failure = {};
    if (is_in_header) {
      failure = beast::http::error::header_limit;
    } else if (used == 0) {
      failure = beast::http::error::buffer_overflow;
    }
  }
  (this->*parsed_)(failure);
}

void session::flush(step next) {
  const bool is_head = sent_ < head_.size();
  const auto& from = is_head ? head_ : body_;
  const auto begin = is_head ? sent_ : sent_ - head_.size();
  error_code failure;
  if (begin < from.size()) {
    sent_ += bytes_.write_some(std::span{from}.subspan(begin), failure);
    if (failure == asio::error::would_block) {
      return bytes_.wait_to_write([self = shared_from_this(), next](error_code failed) {
        if (failed) return (self.get()->*next)(failed);
        self->flush(next);
      });
    }
  }
  if (failure || sent_ == head_.size() + body_.size()) return (this->*next)(failure);
  asio::post(bytes_.get_executor(), [self = shared_from_this(), next] { self->flush(next); });
}

// --- waiting ------------------------------------------------------------------------------------------------------

// Idle until the first octet; from there on a request has its time.
void session::wait_for_request() {
  give(owner_->limits.idle_timeout);
  // Pipelined requests must neither deepen the stack nor keep other clients from this thread.
  if (buffer_.size() > 0)
    return asio::post(bytes_.get_executor(), [self = shared_from_this()] { self->on_octets({}); });
  // A read right after a response finds nothing, and took 1 % of a call's CPU time. TLS may have buffered bytes.
  if (is_new_ || bytes_.is_encrypted()) return fill(&session::on_octets);
  fill_when_ready(&session::on_octets);
}

void session::on_octets(error_code failure) {
  if (failure) return;
  if (std::exchange(is_new_, false)) {
    if (*static_cast<const char*>(buffer_.data().data()) == tls_handshake_record) return begin_tls();
    if (from_.tls_only) {
      return refuse(error_response(400, "this port is for HTTPS: use an https:// URL"));
    }
  }
  read();
}

void session::begin_tls() {
  auto context = owner_->tls.load();
  if (!context) {
    bytes_.refuse_tls();
    owner_->log(
        "HTTP connection " + from_.name +
        " ended: the client uses TLS, but this node has no certificate: set tls.certificate and tls.key");
    return bytes_.close();
  }
  give(owner_->limits.request_timeout);
  const auto first = buffer_.data();
  bytes_.begin_tls(std::move(context), {static_cast<const char*>(first.data()), first.size()});
  buffer_.clear();
  bytes_.greet([self = shared_from_this()](error_code failure) { self->on_greeted(failure); });
}

void session::on_greeted(error_code failure) {
  if (!failure) return wait_for_request();
  const auto why = bytes_.tls_failure();
  if (!why.empty()) owner_->log("HTTP connection " + from_.name + " ended: the TLS handshake failed: " + why);
  bytes_.close();
}

// --- reading ------------------------------------------------------------------------------------------------------

void session::read() {
  idle_from_ = std::chrono::steady_clock::now() + eviction_grace;
  header_size_ = 0;
  parser_.emplace();
  parser_->header_limit(owner_->limits.header_size_max);
  parser_->body_limit(boost::none);  // `invite_body` and `on_filled` enforce it
  give(owner_->limits.request_timeout);
  parse(false, &session::on_header);
}

void session::on_header(error_code failure) {
  if (failure) return on_request(failure);
  const auto& head = parser_->get();
  idle_from_ = time_without_end;
  asked_ = head_of(head);
  if (const auto& waits = owner_->calls.is_catching_up;
      waits && !owner_->is_stopped && !is_anonymous_read(asked_) && waits()) {
    const auto timer = std::make_shared<asio::steady_timer>(bytes_.get_executor(), catch_up_poll_interval);
    return timer->async_wait([timer, self = shared_from_this()](error_code) { self->on_header({}); });
  }
  // Strangers must not use up the connections of the dashboard and the management API.
  is_call_ = owner_->calls.is_call != nullptr && (asked_.needs_call_token || owner_->calls.is_call(asked_));
  admitted_size_max_ = UINT64_MAX;
  if (const auto& pages = from_.token_origins;
      pages && !pages->sites.empty() && !asked_.origin.empty() && !pages->allow(asked_.origin))
    return refuse(error_response(403, "tokens.allow_origins does not list the page's origin"));
  if (is_call_) {
    if (!login_) login_ = std::make_shared<connection_login>();
    asked_.login = login_;
  }
  if (auto refused = enter_pool()) return refuse(std::move(*refused));
  const auto small = small_size_max();
  if (parser_->is_done()) return invite_body(small);  // there is no body
  if (auto refused = refusal_of_body(head)) return refuse(std::move(*refused));
  awaits_leave_ = head.version() >= 11 && is_same(view(head[field::expect]), "100-continue");
  if (awaits_leave_ || parser_->content_length().value_or(0) > small) return ask_gate();
  invite_body(small);
}

std::optional<response> session::enter_pool() {
  const auto wanted = is_call_ ? connection_pool::calls : connection_pool::regular;
  if (pool_ != wanted && pool_ != connection_pool::reserve) pool_ = owner_->connections.enter(*this, wanted);
  if (pool_ == connection_pool::reserve && !is_probe(asked_))
    return error_response(503, "too many connections");
  if (pool_ != connection_pool::undecided) return std::nullopt;
  auto& stats = *owner_->calls.stats;
  ++stats.over_connections;
  return call_over_limit("all " + std::to_string(stats.connections_max) +
                         " connections for calls are in use");
}

template <class Work>
void session::run_handler(Work work) {
  rest();  // The handler and the gate have time limits of their own.
  if (!is_call_ && owner_->calls.threads != nullptr) {
    return asio::post(*owner_->io, [owner = owner_, work = std::move(work)]() mutable {
      if (!owner->is_stopped) work();
    });
  }
  work();
  if (is_call_ && until_ == time_without_end) rest();  // A login may be pending now.
}

std::uint64_t session::small_size_max() const {
  const auto& limits = owner_->limits;
  return is_call_ ? std::min(limits.small_call_size_max, limits.call_size_max) : limits.body_size_max;
}

std::uint64_t session::large_size_max() const {
  return is_call_ ? std::min(owner_->limits.call_size_max, admitted_size_max_)
                  : owner_->limits.large_body_size_max;
}

std::uint64_t session::body_size() const {
  return parser_->content_length().value_or(parser_->get().body().size());
}

session::error_code session::reserve_body() {
  if (!holds_large_) return {};
  const auto size = body_size();
  if (size > large_size_max()) return beast::http::error::body_limit;
  if (!is_call_ || size == reserved_) return {};
  auto& stats = *owner_->calls.stats;
  const auto total = stats.body_memory += size - std::exchange(reserved_, size);
  if (total <= std::max(owner_->limits.call_memory_max, 2 * large_size_max())) return {};
  ++stats.over_body_memory;
  return beast::http::error::bad_alloc;
}

// A chunked body counts as small until it has outgrown `body_size_max`. Then the gate is asked, in the middle of it.
void session::ask_gate() {
  if (!owner_->gate || owner_->is_stopped) return on_admission({});
  run_handler([self = shared_from_this(), executor = bytes_.get_executor(), head = asked_] {
    self->owner_->gate(head, [self, executor](admission given) {
      asio::dispatch(executor, [self, g = std::move(given)]() mutable { self->on_admission(std::move(g)); });
    });
  });
}

void session::on_admission(admission given) {
  if (given.refusal) return refuse(std::move(*given.refusal));
  admitted_size_max_ = given.size_max;
  if (!given.may_be_large || body_size() <= small_size_max()) return invite_body(small_size_max());
  if (!enter_gate()) return refuse(error_response(503, "too many large requests at a time: try again"));
  invite_body(large_size_max());
}

bool session::enter_gate() {
  if (is_call_) return holds_large_ = true;
  if (owner_->large_bodies.fetch_add(1) < owner_->limits.large_bodies_max) return holds_large_ = true;
  owner_->large_bodies.fetch_sub(1);
  return false;
}

void session::release_request() {
  if (std::exchange(holds_large_, false) && !is_call_) owner_->large_bodies.fetch_sub(1);
  if (reserved_ != 0) owner_->calls.stats->body_memory -= std::exchange(reserved_, 0);
  if (std::exchange(is_waiting_, false)) --owner_->calls.stats->waiting;
}

// A client that waits for leave to send the body gets it, or hears at once that it is too large.
void session::invite_body(std::uint64_t size_max) {
  body_size_max_ = size_max;
  if (body_size() > size_max) return on_request(beast::http::error::body_limit);
  if (const auto failure = reserve_body()) return on_request(failure);
  // One whose body is on its way has not waited.
  if (!std::exchange(awaits_leave_, false) || buffer_.size() > 0) return read_body({});
  give(owner_->limits.request_timeout);
  head_ = "HTTP/1.1 100 Continue\r\n\r\n";
  body_.clear();
  sent_ = 0;
  flush(&session::read_body);
}

void session::read_body(error_code failure) {
  if (failure) return;
  const auto& limits = owner_->limits;
  const auto size = parser_->content_length().value_or(body_size_max_);
  const auto for_large = is_call_ ? limits.request_timeout + time_for(size)
                                  : std::max(limits.large_body_timeout, time_for(size));
  give(holds_large_ ? for_large : limits.request_timeout);
  parse(true, &session::on_request);
}

// All but the body.
request session::head_of(const message_type& message) const {
  request asked;
  asked.method = view(message.method_string());
  asked.host = view(message[field::host]);
  std::string_view target = view(message.target());
  // One that takes the node for a proxy says the whole address: RFC 9112, 3.2.2.
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!is_same(target.substr(0, scheme.size()), scheme)) continue;
    target.remove_prefix(scheme.size());
    const auto end = std::min(target.find_first_of("/?"), target.size());
    asked.host = target.substr(0, end);
    target.remove_prefix(end);
    if (!target.starts_with('/')) asked.path = "/";
    break;
  }
  const auto question_mark = std::min(target.find('?'), target.size());
  asked.path += target.substr(0, question_mark);
  if (const auto& prefix = owner_->limits.path_prefix;
      !prefix.empty() && asked.path.starts_with(prefix + '/')) {
    asked.path.erase(0, prefix.size());
    asked.path_prefix = prefix;
  }
  if (question_mark < target.size()) asked.query = target.substr(question_mark + 1);
  asked.authorization = view(message[field::authorization]);
  asked.origin = view(message[field::origin]);
  asked.reason = view(message["X-Reason"]);
  asked.content_type = view(message[field::content_type]);
  asked.accept_encoding = view(message[field::accept_encoding]);
  asked.accept = view(message[field::accept]);
  asked.if_none_match = view(message[field::if_none_match]);
  if (const auto key = message.find("Idempotency-Key"); key != message.end())
    asked.idempotency_key = view(key->value());
  asked.trace_parent = view(message["traceparent"]);
  asked.last_event_id = view(message["Last-Event-ID"]);
  asked.needs_call_token = from_.token_origins.has_value();
  for (auto [state, end] = message.equal_range("tracestate"); state != end; ++state)
    (asked.trace_state += asked.trace_state.empty() ? "" : ",") += view(state->value());
  asked.remote = from_.client;
  asked.is_encrypted = bytes_.is_encrypted();
  asked.certified_user = bytes_.user();
  asked.cookie = view(message[field::cookie]);
  asked.is_from_page = view(message["X-Posthorn"]) == "1";
  // The first entry is that of the proxy nearest to the client.
  asked.is_forwarded_https = is_same(view(message["X-Forwarded-Proto"]).substr(0, 5), "https") ||
                             view(message[field::forwarded]).find("proto=https") != std::string_view::npos;
  const auto header = [&message](std::string_view name) {
    const auto found = message.find(name);
    return found == message.end() ? std::nullopt : std::optional<std::string_view>{view(found->value())};
  };
  asked.is_forwarded = has_forwarding_header(message.base());
  if (is_loopback(asked.remote) && !asked.is_forwarded)
    asked.foreign_page = foreign_page_of(asked, header, owner_->limits.allow_origins);
  else if (!asked.is_encrypted)
    asked.needs_tls_by = from_.needs_tls_by;
  asked.is_gone = [is_gone = is_gone_] { return is_gone->load(); };
  if (beast::websocket::is_upgrade(message)) {
    asked.web_socket_key = view(message[field::sec_websocket_key]);
    asked.web_socket_protocols = view(message[field::sec_websocket_protocol]);
  }
  return asked;
}

void session::on_request(error_code failure) {
  if (failure) {
    if (is_call_ && failure == beast::http::error::body_limit) ++owner_->calls.stats->over_body_size;
    if (auto answer = answer_to(failure, body_size_max_)) refuse(std::move(*answer));
    return;
  }
  if (owner_->is_stopped) return;  // what the handler looks at may be gone
  if (buffer_.size() == 0 && buffer_.capacity() > kept_buffer_size_max) buffer_.shrink_to_fit();
  auto message = parser_->release();
  request asked = std::exchange(asked_, {});
  asked.body = std::move(message.body());
  const bool keep_alive = message.keep_alive();
  const bool is_head = message.method() == beast::http::verb::head;
  if (asked.path == "*" && asked.method == "OPTIONS") {
    response all{204, {}, {}, {{"Allow", "GET, HEAD, POST, PUT, DELETE, OPTIONS"}}};
    return write(std::move(all), message.version(), keep_alive, is_head);
  }
  if (!asked.path.starts_with('/')) {
    return write(error_response(400, "the target is not a path"), message.version(), keep_alive, is_head);
  }
  is_waiting_ = is_call_;
  if (is_waiting_) ++owner_->calls.stats->waiting;
  responder respond = [self = shared_from_this(), version = message.version(), keep_alive,
                       is_head](response answer) {
    asio::dispatch(self->bytes_.get_executor(),
                   [self, version, keep_alive, is_head, a = std::move(answer)]() mutable {
                     self->write(std::move(a), version, keep_alive, is_head);
                   });
  };
  run_handler([&owner = *owner_, asked = std::move(asked), respond = std::move(respond)]() mutable {
    fault_site("http.request", asked.path);
    owner.handle(asked, std::move(respond));
  });
}

// --- answering ----------------------------------------------------------------------------------------------------

// After a request that was not read to its end nobody knows where the next one begins.
void session::refuse(response answer) { write(std::move(answer), 11, false, false); }

void session::hand_over(const response& answer) {
  until_ = time_without_end;
  deadline_.cancel();
  const auto read = buffer_.data();
  std::string first{static_cast<const char*>(read.data()), read.size()};
  buffer_.clear();
  answer.takes_over(std::move(bytes_), std::move(first));
}

void session::write(response answer, unsigned version, bool keep_alive, bool is_head) {
  if (answer.takes_over) return hand_over(answer);
  release_request();
  give(owner_->limits.request_timeout + time_for(answer.body.size()));
  stays_open_ = keep_alive && !answer.events && pool_ != connection_pool::reserve && !owner_->is_stopped;
  head_ = head_text_of(answer, version, stays_open_);
  body_ = is_head || answer.status == 204 ? std::string{} : std::move(answer.body);
  if (head_.size() + body_.size() <= joined_max) head_ += std::exchange(body_, {});
  sent_ = 0;
  if (answer.events && !is_head) return begin_events(std::move(answer.events));
  flush(&session::on_written);
}

void session::on_written(error_code failure) {
  if (failure) return;
  std::string{}.swap(head_);  // An assignment would keep the memory.
  std::string{}.swap(body_);
  const auto now = std::chrono::steady_clock::now();
  idle_from_ = stays_open_ ? now : now + eviction_grace;
  if (stays_open_ && !is_evicted_) return wait_for_request();
  parser_.reset();
  bytes_.finish_sending();
  buffer_.clear();
  drain({});
}

// Closing with unread bytes would reset the connection, and the answer might be lost with it. So what the other side still
// sends is thrown away until it closes, within the time of a request.
void session::drain(error_code failure) {
  drained_ += buffer_.size();
  buffer_.clear();
  if (!failure &&
      drained_ < std::max(owner_->limits.large_body_size_max, large_size_max()) + drained_extra_max)
    fill(&session::drain);
}

}  // namespace posthorn::http
