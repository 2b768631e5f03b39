// Input, commands, errors and heartbeats.
#include "gateway/zmtp/session.hpp"

#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::zmtp {

namespace {

// An incomplete message above this size counts in the node's memory budget.
constexpr std::size_t upload_size_min = std::size_t{256} << 10U;

}  // namespace

session::session(gateway::connection& client, const settings& config)
    : client_{client},
      broker_{client.session()},
      config_{config},
      endpoint_{config.endpoints.at(client.endpoint_index())},
      handshake_{endpoint_.mechanism} {}

std::size_t session::on_input(gateway::bytes input) {
  std::string_view rest{reinterpret_cast<const char*>(input.data()), input.size()};
  while (open_request_count_ == 0) {
    const auto size = is_accepted_ ? read_traffic(rest) : read_handshake(rest);
    rest.remove_prefix(size);
    if (size == 0 || (is_accepted_ && client_.should_pause())) break;
  }
  if (open_request_count_ != 0) client_.stall();
  return input.size() - rest.size();
}

std::size_t session::missing_size(gateway::bytes partial) const noexcept {
  return reader_.expected_size() - std::min(reader_.expected_size(), partial.size());
}

std::size_t session::read_traffic(std::string_view input) {
  const auto size = reader_.read(input, limits());
  if (!size) {
    fail(size.error().text);
    return 0;
  }
  is_within_message_ = *size == 0 && !input.empty();
  if (*size == 0) {
    const auto expected = reader_.expected_size();
    if (!upload_ && std::max(expected, input.size()) > upload_size_min)
      upload_ = broker_.admit_upload(expected != 0 ? expected : limits().size);
    return 0;
  }
  if (!reader_.frames().empty() && !on_message(reader_.frames())) return 0;
  upload_.reset();
  for (const auto& given : reader_.commands()) {
    if (!client_.is_closing()) on_command(given);
  }
  return *size;
}

message_limits session::limits() const noexcept {
  if (is(role::consumer) || is(role::subscriber)) return {};
  const auto size = std::min<std::size_t>(client_.server().settings.message_size_max,
                                          envelope::body_size_max - sizeof delivered_tag_);
  // A worker also returns the two frames that the node has put before the request.
  return is(role::worker) ? message_limits{size + sizeof delivered_tag_, frame_count_max + 2}
                          : message_limits{size};
}

bool session::on_message(frame_list frames) {
  if (std::exchange(awaits_identity_, false)) return true;
  switch (peer().socket.acts_as) {
    case role::worker: return on_worker_reply(frames);
    case role::consumer: fail("a PULL socket cannot send messages"); break;
    case role::subscriber:
      // An XSUB socket may send other messages, which a PUB socket ignores.
      if (frames[0].starts_with('\0') || frames[0].starts_with('\1'))
        on_subscription(frames[0].substr(1), frames[0].starts_with('\1'));
      break;
    case role::publisher:
      if (!broker_.admit()) return false;
      publish(published_message(exchange_, frames));
      break;
    case role::producer:
      if (!admit_message()) return false;
      push(sends_to_actor_ ? actor_message(queue_, frames) : queue_message(queue_, frames));
      break;
    case role::requester:
      if (!admit_message()) return false;
      on_request(frames);
      break;
  }
  return true;
}

// Unknown commands are ignored, as libzmq ignores them.
void session::on_command(const command& given) {
  if (given.name == "PING") {
    if (const auto sent = append_pong(client_.out(), given.data); !sent) fail(sent.error().text);
  } else if (given.name == "PONG") {
    const auto tag = counter_in(given.data);
    if (tag > pinged_tag_) return fail("a PONG has a context that the node did not send");
    acknowledge_up_to(tag);
  } else if (given.name == "SUBSCRIBE" || given.name == "CANCEL") {
    if (!is(role::subscriber)) return fail("only SUB and XSUB sockets have subscriptions");
    on_subscription(given.data, given.name == "SUBSCRIBE");
  } else if (given.name == "ERROR") {
    auto data = given.data;
    client_.close_for_error("the peer sent ERROR: " + one_line(take_short_string(data).value_or("")));
  }
}

gateway::reply_handler session::then(continuation next) {
  ++open_request_count_;
  return [this, resume = std::move(next)](reply& response) {
    --open_request_count_;
    if (const auto* why = std::get_if<refusal>(&response.what)) return on_refusal(*why);
    if (resume) resume();
  };
}

void session::request(gateway::topology_command wanted, continuation next) {
  if (const auto why = broker_.request(std::move(wanted), then(std::move(next)))) on_refusal(*why);
}

void session::fail(const std::string& reason) {
  if (client_.is_closing()) return;
  // After the handshake, an older library could pass a command to its program as a message.
  if (is_accepted_ ? peer().speaks == version::v3_1 : handshake_.has_commands())
    append_error(client_.out(), reason);
  client_.close_for_error(one_line(reason));
}

void session::disconnect(const std::string& reason) {
  if (is_accepted_) return fail(reason);
  client_.close_for_error(one_line(reason));
}

void session::on_refusal(const refusal& why) {
  if (why.why == refusal::kind::access_refused || why.why == refusal::kind::not_implemented)
    return fail(why.text);
  disconnect(why.text);
}

void session::on_close_request(gateway::end_cause, const std::string& reason) {
  if (is_accepted_ && peer().speaks == version::v3_1) append_error(client_.out(), reason);
  client_.close(reason);
}

void session::on_timer() {
  const auto received = client_.bytes_received();
  const bool is_silent =
      std::exchange(received_at_tick_, received) == received && !client_.is_reading_suspended();
  silent_tick_count_ = is_silent ? silent_tick_count_ + 1 : 0;
  const bool has_pings = peer().speaks == version::v3_1;
  // Other peers stop reading at their high-water mark. For them, the PING only lets TCP detect a dead machine.
  const bool must_reply = has_pings && (is(role::producer) || is(role::publisher) || is(role::worker));
  if (silent_tick_count_ >= 2 && (must_reply || is_within_message_))
    return fail("the peer was silent for twice zmtp.heartbeat");
  if (is_silent && has_pings && !client_.is_write_blocked())
    (must_reply ? append_ping : append_padded_ping)(client_.out(), pinged_tag_);
  client_.set_timer(std::chrono::seconds{config_.heartbeat});
}

void session::describe(client_report& report) const {
  report.heartbeat = config_.heartbeat;
  report.socket = {std::string{peer().socket.name}, exchange_, queue_, prefixes_.size()};
}

}  // namespace posthorn::zmtp
