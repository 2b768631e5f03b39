// Framing, admission and the order of responses.
#include "gateway/kafka/session.hpp"

#include "broker/interfaces/metadata_log.hpp"
#include "gateway/kafka/dispatch.hpp"
#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/produce.hpp"

namespace posthorn::kafka {

namespace {

constexpr std::size_t open_calls_max = 64;
// Admission looks at this many bytes of a request.
constexpr std::size_t preview_size = 1024;
constexpr std::size_t unreserved_size_max = std::size_t{64} << 10U;
constexpr std::chrono::milliseconds alarm_poll_interval{100};

bool needs_login(api_key key) {
  return key != api_key::api_versions && key != api_key::sasl_handshake && key != api_key::sasl_authenticate;
}

// The timeout precedes the batches, so it is read although the request is incomplete.
std::chrono::milliseconds timeout_in(std::string_view first) {
  auto in = wire::reader(first.substr(0, preview_size));
  request_header header;
  produce_request request;
  transfer(in, header);
  transfer(in, request);
  return std::chrono::milliseconds{request.timeout_ms};
}

std::string malformed_text(std::string_view request, const char* why) {
  auto in = wire::reader(request);
  const auto key = static_cast<std::int16_t>(in.integer(0, 2));
  const auto* const api = find_api(key);
  return "invalid Kafka request (" +
         (api != nullptr ? std::string{api->name} : "API " + std::to_string(key)) + ", version " +
         std::to_string(in.integer(0, 2)) + "): " + why;
}

}  // namespace

session::session(hub& shared, gateway::connection& client)
    : hub_{shared}, client_{client}, broker_{client.session()} {}

std::size_t session::on_input(gateway::bytes input) {
  std::string_view rest{reinterpret_cast<const char*>(input.data()), input.size()};
  while (!rest.empty()) {
    const auto used = missing_ != 0 ? continue_request(rest) : begin_request(rest);
    rest.remove_prefix(used);
    if (used == 0 || client_.should_pause()) break;
  }
  // Requests that arrived together have also waited together.
  if (rest.empty() && missing_ == 0) blocked_since_.reset();
  // With acks=0, a client may close the socket at once, which must not end the check of its last request.
  if (checking_ != nullptr) client_.stall();
  return input.size() - rest.size();
}

std::size_t session::begin_request(std::string_view input) {
  if (input.size() < frame_prefix_size) return 0;
  const auto size = wire::reader(input).integer(0, frame_prefix_size);
  if (size > hub_.config.max_request_size) {
    client_.close_for_error(
        "a request of " + std::to_string(size) + " bytes exceeds kafka.max_request_size (" +
        std::to_string(hub_.config.max_request_size) + "), or the client does not speak Kafka");
    return 0;
  }
  const auto first = input.substr(frame_prefix_size, size);
  if (first.size() < std::min(size, preview_size)) return 0;
  if (!admit(first, size)) {
    client_.stall();
    return 0;
  }
  if (first.size() == size) {
    on_request(first);
    return frame_prefix_size + size;
  }
  missing_ = size;
  partial_.reserve(size);
  return frame_prefix_size + continue_request(first);
}

std::size_t session::continue_request(std::string_view input) {
  const auto piece = input.substr(0, missing_);
  partial_ += piece;
  missing_ -= piece.size();
  if (missing_ == 0) on_request(std::exchange(partial_, {}));
  return piece.size();
}

bool session::may_begin(api_key key) const {
  if (phase_ == phase::checking || checking_ != nullptr || client_.is_congested()) return false;
  return calls_.empty() || (key == api_key::produce && calls_.size() < open_calls_max &&
                            calls_.back().running->header().api->key == api_key::produce);
}

bool session::admit(std::string_view first, std::size_t size) {
  const api_key key{static_cast<std::int16_t>(wire::reader(first).integer(0, 2))};
  if (!may_begin(key)) return false;
  if (phase_ == phase::open) {
    if (broker_.waits_for_lease() || (key == api_key::produce && !admit_produce(first))) return false;
    if (size > unreserved_size_max && !upload_ && !(upload_ = broker_.admit_upload(size))) return false;
    return key != api_key::produce || !blocked_by_.empty() || !broker_.waits_for_budget(calls_size_);
  }
  // SCRAM checks its proof against the users of this node, which may not know yet that the password has changed.
  if (phase_ == phase::exchanging && lease_of(hub_.node.schema) == lease_state::awaited) {
    retry_after(lease_poll_interval);
    return false;
  }
  if (expects_raw_token() || !needs_login(key)) {
    if (size <= gateway::size_before_login_max) return true;
    client_.close_for_error("it sent a request of more than 64 KiB before its login");
  } else if (phase_ == phase::exchanging) {
    client_.close_for_error("it sent another request during its SASL exchange");
  } else {
    auto in = wire::reader(first);
    request_header header;
    transfer(in, header);
    client_id_ = header.client_id;
    log_in_without_sasl();
  }
  return false;
}

// A request that is blocked for half its timeout is admitted, and then refused because of `blocked_by_`.
bool session::admit_produce(std::string_view first) {
  if (has_passed_quota_) return true;
  const auto& alarms = hub_.server.node.alarms();
  blocked_by_ = alarms.is_any_raised() ? alarms.reason() : std::string{};
  if (blocked_by_.empty() && hub_.node.quotas->is_in_use()) {
    const auto wait = hub_.node.quotas->admit(*origin_.vhost->account, &quota_slot_, calls_size_,
                                              quota_registry::time{actor_status::now()});
    if (wait && !wait->blocks()) {
      retry_after(wait->ask_again_after);
      return false;
    }
    if (wait) blocked_by_ = wait->text();
  }
  if (blocked_by_.empty()) {
    blocked_since_.reset();
    return has_passed_quota_ = true;
  }
  const auto now = std::chrono::steady_clock::now();
  if (!blocked_since_) blocked_since_ = now;
  has_passed_quota_ = now - *blocked_since_ >= timeout_in(first) / 2;
  if (!has_passed_quota_) retry_after(alarm_poll_interval);
  return has_passed_quota_;
}

void session::retry_after(std::chrono::nanoseconds delay) {
  if (!std::exchange(is_retry_timed_, true)) client_.call_after(delay, [this] { is_retry_timed_ = false; });
}

void session::on_request(std::string_view bytes) {
  const auto reserved = std::exchange(upload_, std::nullopt);
  has_passed_quota_ = false;
  if (expects_raw_token()) return on_token(bytes);
  auto in = wire::reader(bytes);
  request_header header;
  transfer(in, header);
  if (in.error() != nullptr) return client_.close_for_error(malformed_text(bytes, in.error()));
  if (phase_ != phase::open) client_id_ = header.client_id;
  hub_.metrics.count_request(*header.api, frame_prefix_size + bytes.size());
  client_.worker().turn.spend(8);
  call_owner& owner = *this;
  const auto made =
      std::make_shared<call>(hub_, client_.worker(), owner, &client_, std::move(header), origin_);
  calls_.push_back({made, bytes.size()});
  calls_size_ += bytes.size();
  made->run([&] {
    switch (made->header().api->key) {
      case api_key::api_versions: return on_api_versions(*made, in);
      case api_key::sasl_handshake: return on_handshake(*made, in);
      case api_key::sasl_authenticate: return on_authenticate(*made, in);
      case api_key::produce: return on_produce(*made, in, bytes.size());
      default:
        if (reserved) made->keep<publish_budget::share>(hub_.node.uploads, bytes.size());
        return dispatch(*made, in);
    }
  });
  if (in.error() != nullptr) client_.close_for_error(malformed_text(bytes, in.error()));
}

void session::on_produce(call& c, wire& in, std::size_t size) {
  produce_request request;
  transfer(in, request);
  if (in.error() != nullptr) return;
  checking_ = &c;
  produce(c, request, {size, blocked_by_, [this] { checking_ = nullptr; }});
}

std::string& session::buffer_for(call& done) {
  const auto found = std::find_if(calls_.begin(), calls_.end(),
                                  [&](const open_call& one) { return one.running.get() == &done; });
  expects(found != calls_.end(), "a call is open until it responds");
  return found == calls_.begin() ? client_.out() : found->response;
}

void session::on_response(call& done) {
  if (checking_ == &done) checking_ = nullptr;
  for (; !calls_.empty() && calls_.front().running->is_finished(); calls_.pop_front()) {
    client_.out() += calls_.front().response;
    calls_size_ -= calls_.front().size;
  }
  if (client_.is_congested()) unsent_ = {hub_.responses, client_.out().size()};
}

// The protocol has no way to tell the client why.
void session::on_close_request(gateway::end_cause, const std::string& reason) { client_.close(reason); }

void session::on_end(gateway::end_cause, const std::string&) {
  calls_.clear();
  upload_.reset();
  unsent_ = {};
}

void session::describe(client_report& report) const {
  report.frame_max = static_cast<std::uint32_t>(hub_.config.max_request_size);
  if (!is_retry_timed_) return;
  report.state = blocked_by_.empty() ? "flow" : "blocked";
  report.alarm = blocked_by_;
}

}  // namespace posthorn::kafka
