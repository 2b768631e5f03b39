// The order of frames, receipts, errors and heart-beats.
#include "gateway/stomp/session.hpp"

#include "base/readable_text.hpp"
#include "gateway/core/names.hpp"

#include <algorithm>

namespace posthorn::stomp {

namespace {

// An ending connection waits this long for the receipts of earlier frames.
constexpr std::chrono::seconds ending_timeout{30};

// RabbitMQ's values of the header `message`.
const char* message_of(refusal::kind why) noexcept {
  switch (why) {
    case refusal::kind::not_found: return "not_found";
    case refusal::kind::access_refused: return "access_refused";
    case refusal::kind::resource_locked: return "resource_locked";
    case refusal::kind::precondition_failed: return "precondition_failed";
    case refusal::kind::command_invalid: return "command_invalid";
    case refusal::kind::not_allowed: return "not_allowed";
    case refusal::kind::not_implemented: return "not_implemented";
    case refusal::kind::resource_error: return "resource_error";
    case refusal::kind::internal_error: break;
  }
  return "internal_error";
}

}  // namespace

session::session(gateway::connection& client, const settings& config)
    : client_{client}, broker_{client.session()}, config_{config}, name_{gateway::generated("session-")} {}

std::size_t session::on_input(gateway::bytes input) {
  std::string_view rest{reinterpret_cast<const char*>(input.data()), input.size()};
  do {
    if (is_waiting_ || phase_ == phase::ending || receipts_.is_full()) {
      client_.stall();
      break;
    }
    const bool is_first = phase_ == phase::connecting;
    const auto size = reader_.read(rest, is_first ? version::v1_2 : version_, config_.max_frame_size, frame_);
    if (size && *size == 0) break;
    receipt_ = frame_.headers.find("receipt");
    if (!size) {
      end(error_frame{.message = "Malformed frame",
                      .detail = size.error().text,
                      .receipt = receipt_,
                      .quotes_input = true});
      continue;
    }
    if (!frame_.command.empty()) on_frame();
    if (std::exchange(repeats_, false)) continue;
    has_declared_ = false;
    rest.remove_prefix(*size);
  } while (!client_.should_pause());
  return input.size() - rest.size();
}

std::size_t session::missing_size(gateway::bytes partial) const noexcept {
  return reader_.expected_size() - std::min(reader_.expected_size(), partial.size());
}

void session::on_frame() {
  const auto command = frame_.command;
  if (command == "CONNECT" || command == "STOMP") return on_connect();
  if (phase_ == phase::connecting) return connect_implicitly();
  if (command == "SEND") return on_send();
  if (command == "ACK") return on_ack(outcome::acknowledged);
  if (command == "NACK") {
    const bool requeues = frame_.headers.flag("requeue", config_.default_nack_requeue && !is_activemq());
    return on_ack(requeues ? outcome::released : outcome::discarded);
  }
  if (command == "SUBSCRIBE") return on_subscribe();
  if (command == "UNSUBSCRIBE") return on_unsubscribe();
  if (command == "BEGIN") return on_begin();
  if (command == "COMMIT") return on_commit();
  if (command == "ABORT") return on_abort();
  if (command != "DISCONNECT") return fail("Bad command", "unknown command " + excerpt(command));
  complete();
  end(std::nullopt);
}

void session::complete() {
  if (!receipt_) return;
  const auto number = receipts_.add(*receipt_, broker_.channel().published.last(), acked_queues_.size());
  for (const auto& acked : acked_queues_) {
    broker_.await_erased(acked.second, [this, number, id = receipt_](reply& response) {
      // A queue that was deleted meanwhile refuses, too, but its messages cannot come back.
      const auto* why = std::get_if<refusal>(&response.what);
      if (why != nullptr && why->why == refusal::kind::resource_error)
        return close_with({message_of(why->why), why->text, id});
      receipts_.on_written(number);
      send_receipts();
    });
  }
  acked_queues_.clear();
  receipt_.reset();
  send_receipts();
}

void session::send_receipts() {
  if (client_.is_closing()) return;
  while (const auto id = receipts_.take_due()) {
    const auto start = client_.out().size();
    frame_writer{client_.out(), "RECEIPT", version_}.add("receipt-id", *id).finish();
    end_frame(start);
  }
  if (phase_ != phase::ending || !receipts_.empty()) return;
  if (error_) return close_with(*error_);
  client_.close("the client sent DISCONNECT");
}

void session::on_settled(gateway::session_channel& channel, std::uint64_t last,
                         std::span<const std::uint64_t> rejected) {
  receipts_.on_settled(rejected.empty() ? last : rejected.front() - 1);
  send_receipts();
  if (rejected.empty()) return;
  // STOMP has no negative receipt, and any later one would cover the rejected message.
  const auto id = receipts_.first_after(rejected.front());
  std::string detail = "a queue rejected a message, because it is full or unavailable";
  if (channel.commit_count != 0) detail += "; the outcome of the transaction is unknown";
  close_with({"Message rejected", std::move(detail), id ? id : receipt_});
}

gateway::reply_handler session::then(continuation next) {
  expects(!is_waiting_, "a frame waits for one request at a time");
  is_waiting_ = true;
  return [this, resume = std::move(next)](reply& response) {
    is_waiting_ = false;
    if (const auto* why = std::get_if<refusal>(&response.what)) return fail(*why);
    if (phase_ != phase::ending) resume();
  };
}

void session::request(gateway::topology_command command, continuation next) {
  if (const auto why = broker_.request(std::move(command), then(std::move(next)))) fail(*why);
}

void session::fail(std::string message, std::string detail) {
  end(error_frame{std::move(message), std::move(detail), receipt_});
}

void session::fail(const refusal& why) { fail(message_of(why.why), why.text); }

void session::end(std::optional<error_frame> why) {
  if (std::exchange(phase_, phase::ending) == phase::ending) return;
  error_ = std::move(why);
  send_receipts();
  if (!client_.is_closing()) client_.set_timer(ending_timeout);
}

void session::write_error(const error_frame& why) {
  const auto start = client_.out().size();
  const auto body = utf8_text(why.detail);
  frame_writer writer{client_.out(), "ERROR", version_};
  writer.add("message", why.message).add("version", supported_versions);
  if (why.receipt) writer.add("receipt-id", *why.receipt);
  if (!why.subscription.empty()) writer.add("subscription", why.subscription);
  writer.add("content-type", "text/plain").add("content-length", body.size()).finish(body);
  end_frame(start);
}

void session::close_with(const error_frame& why) {
  if (client_.is_closing()) return;
  write_error(why);
  // A malformed CONNECT may contain the password anywhere.
  const bool is_secret = !broker_.is_open() && why.quotes_input;
  client_.close_for_error(is_secret ? why.message : why.message + ": " + one_line(why.detail));
}

void session::on_close_request(gateway::end_cause cause, const std::string& reason) {
  const char* message = cause == gateway::end_cause::failure ? "internal_error" : "connection_forced";
  write_error({cause == gateway::end_cause::expired ? "access_refused" : message, reason});
  client_.close(reason);
}

void session::end_frame(std::size_t start) {
  if (!client_.is_websocket()) return;
  client_.end_message(!config_.ws_binary_frames &&
                      is_utf8(std::string_view{client_.out()}.substr(start)));  // [stomp 13]
}

void session::on_timer() {
  if (phase_ == phase::ending)
    return close_with(
        error_.value_or(error_frame{"Timeout", "earlier frames were not settled within 30 s of DISCONNECT"}));
  const auto due =
      heart_.on_tick(client_.bytes_sent(), client_.bytes_received(), client_.is_reading_suspended());
  if (due == heart_monitor::action::close)
    return close_with({"Missed heart-beats", "the client was silent for two heart-beat intervals"});
  if (due == heart_monitor::action::beat && !client_.is_write_blocked()) {
    client_.out() += '\n';
    end_frame(client_.out().size() - 1);
  }
  client_.set_timer(heart_.tick());
}

void session::describe(client_report& report) const {
  const auto interval = std::max(heart_.intervals().send, heart_.intervals().receive);
  report.heartbeat = static_cast<std::uint16_t>(std::min<std::int64_t>(interval.count() / 1000, UINT16_MAX));
  report.frame_max = static_cast<std::uint32_t>(std::min<std::uint64_t>(config_.max_frame_size, UINT32_MAX));
  for (auto& channel : report.channels) {
    channel.is_transactional = !transactions_.empty();
    for (const auto& named : transactions_) {
      channel.uncommitted += named.second.work.publish_count();
      channel.uncommitted_answers += named.second.work.answer_count();
    }
  }
}

}  // namespace posthorn::stomp
