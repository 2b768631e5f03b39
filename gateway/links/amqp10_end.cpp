#include "gateway/links/amqp10_end.hpp"

namespace posthorn::gateway {
namespace {

const char* sasl_mechanism_of(const link_uri& uri) {
  // A local end without a user logs in as the link's owner, whatever it sends.
  if (uri.is_local()) return "PLAIN";
  if (uri.skips_sasl) return "";
  if (uri.is_external) return "EXTERNAL";
  return uri.is_anonymous || !uri.user ? "ANONYMOUS" : "PLAIN";
}

std::string open_hostname_of(const link_uri& uri) {
  if (!uri.hostname.empty()) return uri.hostname;
  return uri.is_local() || uri.vhost != "/" ? "vhost:" + uri.vhost : uri.host;
}

}  // namespace

// Brokers name a durable subscription after the container id, so its derivation must never change.
amqp10_end::amqp10_end(link_uri uri, const std::string& role, const link_spec& spec)
    : link_end{std::move(uri), role},
      client_{amqp10::client_options{
          .container_id = "posthorn-" + std::to_string(spec.id) + '-' + role,
          .hostname = open_hostname_of(uri_),
          .connection_name = spec.connection_name(),
          .mechanism = sasl_mechanism_of(uri_),
          .user = uri_.user.value_or("guest"),
          .password = std::string{uri_.user ? uri_.password.reveal() : "guest"},
          .idle_timeout = static_cast<std::uint32_t>(std::chrono::milliseconds{uri_.heartbeat}.count()),
          .frame_size_max = uri_.frame_size_max,
          .message_size_max = envelope::body_size_max}} {
  client_.start(out_);
}

void amqp10_end::attach(amqp10::client_link_options options) {
  const auto link = client_.attach(std::move(options), out_);
  if (!link) fail(link.error().text);
  link_ = *link;
}

void amqp10_end::requeue() {
  if (!link_) return;
  keep_credit(0);
  client_.settle_up_to(UINT64_MAX, amqp10::state_kind::released, out_);
}

std::size_t amqp10_end::on_input(std::span<const std::byte> input) {
  using kind = amqp10::client_event::kind;
  constexpr std::size_t unsent_size_max = std::size_t{16} << 20;
  if (out_.size() > unsent_size_max + 2 * largest_size_)
    fail("it sends requests, but does not read the replies");
  for (auto rest = amqp10::chars_of(input);;) {
    const auto event = client_.next(rest, out_);
    if (!event) fail(event.error().text);
    if (event->what == kind::incomplete) return input.size() - rest.size();
    if (event->what == kind::settled) on_settled(*event);
    if (event->what == kind::message && on_delivery)
      on_delivery(event->last, {.position = event->last, .body = amqp10::bytes_of(event->payload)});
  }
}

void amqp10_end::on_settled(const amqp10::client_event& event) {
  constexpr std::size_t reason_size_max = 255;
  const bool is_accepted = event.outcome == amqp10::state_kind::accepted;
  if (event.outcome == amqp10::state_kind::released) {
    rejection_ = "it released them, so no queue may be bound to the address";
  } else if (!is_accepted) {
    rejection_ = event.reason.empty() ? "it gave no reason"
                                      : one_line(cut_between_characters(event.reason, reason_size_max));
  }
  if (on_confirm) on_confirm(event.first, event.last, is_accepted);
}

void amqp10_end::keep_alive(std::chrono::milliseconds silence) {
  const auto timeout = client_.peer_idle_timeout();
  if (timeout.count() != 0 && silence > timeout / 2) out_ += amqp10::heartbeat_frame;
}

void amqp10_end::publish(std::string_view encoded) {
  if (const auto size_max = client_.peer_message_size_max(link_.value()); encoded.size() > size_max)
    fail("a message has " + std::to_string(encoded.size()) + " bytes, and its limit is " +
         std::to_string(size_max));
  largest_size_ = std::max(largest_size_, encoded.size());
  client_.send(*link_, {.body = encoded}, out_);
}

}  // namespace posthorn::gateway
