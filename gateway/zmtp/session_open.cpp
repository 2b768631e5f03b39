// The handshake, the login, and the queue or exchange behind the peer's socket.
#include "gateway/zmtp/session.hpp"

#include "base/readable_text.hpp"
#include "gateway/core/names.hpp"

namespace posthorn::zmtp {

std::size_t session::read_handshake(std::string_view input) {
  if (handshake_.at() == handshake::phase::done) {
    if (!broker_.is_open()) open();
    if (!client_.is_closing() && !broker_.waits_for_lease()) prepare_queue();
    return is_accepted_ ? read_traffic(input) : 0;
  }
  const auto size = handshake_.read(input, client_.out());
  if (!size) {
    fail(size.error().text);
    return 0;
  }
  const bool is_at_login = handshake_.at() == handshake::phase::login;
  if (is_at_login && handshake_.lacks_password() && client_.server().node.accepts_tokens()) {
    // A token comes with the metadata, which the peer sends only after WELCOME.
    handshake_.on_login(client_.out());
  } else if (is_at_login || (handshake_.at() == handshake::phase::done && !broker_.is_logged_in())) {
    log_in();
  }
  return *size;
}

void session::log_in() {
  auto given = handshake_.take_credentials();
  gateway::login_request login{gateway::login_by::password, std::move(given.user), std::move(given.password)};
  if (endpoint_.mechanism == mechanism_kind::null)
    login = {.by = gateway::login_by::anonymous, .mechanism = "NULL"};
  ++open_request_count_;
  broker_.log_in(std::move(login), [this](broker::login verdict) {
    --open_request_count_;
    if (verdict == broker::login::accepted) {
      if (handshake_.at() == handshake::phase::login) handshake_.on_login(client_.out());
      return;
    }
    // libzmq reports this status code as a failed authentication. The broker session has logged the attempt.
    if (verdict != broker::login::overloaded && handshake_.has_commands()) append_error(client_.out(), "400");
    client_.close("the login was refused");
  });
}

void session::open() {
  if (is(role::publisher) || is(role::subscriber)) exchange_ = peer().exchange.value_or(endpoint_.exchange);
  if (!is(role::publisher)) {
    queue_ = has_temporary_queue() ? gateway::generated("zmtp-subscription-")
                                   : peer().queue.value_or(endpoint_.queue);
    if (queue_.empty())
      return fail("a " + std::string{peer().socket.name} +
                  " socket needs a queue: set 'queue' in zmtp.endpoint, or send the property X-queue");
  }
  const auto why =
      broker_.open({endpoint_.vhost, std::string{name_of(peer().speaks)}, one_line(peer().identity)});
  if (!why) return;
  if (why->why == gateway::open_refusal::kind::access_refused) return fail(why->text);
  disconnect(why->text);
}

// These checks come before the declaration, so that a rejected peer leaves no durable queue behind.
std::optional<refusal> session::check_access() {
  if (is(role::publisher) || is(role::producer) || is(role::requester))
    return broker_.check_exchange(broker_.channel(), exchange_);
  const auto& may = broker_.permissions();
  if (auto why = may->read_queue(queue_); why || !is(role::subscriber)) return why;
  if (auto why = may->bind_destination(resource_kind::queue, queue_)) return why;
  if (auto why = may->bind_source(exchange_)) return why;
  const auto* source = broker_.snapshot().find_exchange(exchange_);
  const auto described = "exchange " + quoted_name(exchange_) + " in vhost " + quoted_name(endpoint_.vhost);
  if (source == nullptr) return refusal{refusal::kind::not_found, "no " + described};
  if (source->routes_as == exchange_type::topic || source->routes_as == exchange_type::fanout)
    return std::nullopt;
  return refusal{refusal::kind::not_implemented,
                 "cannot subscribe to " + described + ": its type must be topic or fanout"};
}

void session::prepare_queue() {
  if (const auto why = check_access()) return on_refusal(*why);
  if (is(role::publisher)) return accept();
  const auto* declared = broker_.snapshot().find_queue(queue_);
  if (declared != nullptr && !(*declared)->of_actor) return on_queue_ready();
  if (may_declare_queue()) return declare([this] { on_queue_ready(); });
  sends_to_actor_ = is(role::producer) || is(role::requester);
  if (sends_to_actor_ &&
      (queue_.ends_with('/') || std::holds_alternative<queue_ptr>(broker_.find_queue(queue_))))
    return on_queue_ready();
  disconnect((sends_to_actor_ ? "no actor or queue " : "no queue ") + quoted_name(queue_) + " in vhost " +
             quoted_name(endpoint_.vhost) + "; the endpoint does not create a queue with '/' in its name");
}

void session::declare(continuation next) {
  declare_queue wanted;
  wanted.name = queue_;
  wanted.exclusive = has_temporary_queue();
  wanted.durable = !wanted.exclusive;
  if (wanted.exclusive) {
    encode_table({{"x-max-length", field_value::of_long(config_.subscriber_backlog)}}, wanted.arguments);
    wanted.arguments.erase(0, 4);
  }
  request(std::move(wanted), std::move(next));
}

void session::on_queue_ready() {
  if (is(role::consumer) || is(role::worker)) return consume([this] { accept(); });
  if (is(role::requester)) {
    auto& channel = broker_.channel();
    channel.confirming = peer().confirm.value_or(endpoint_.confirm);
    if (!channel.confirming) {
      broker_.consume_replies(channel, "zmtp");
      reply_address_ = channel.replies->address;
    }
  }
  accept();
}

void session::accept() {
  handshake_.accept(client_.out());
  is_accepted_ = true;
  awaits_identity_ = peer().speaks == version::v2_0;
  if (config_.heartbeat != 0) client_.set_timer(std::chrono::seconds{config_.heartbeat});
}

}  // namespace posthorn::zmtp
