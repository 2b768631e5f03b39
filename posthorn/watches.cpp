#include "posthorn/watches.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "client/long_poll.hpp"
#include "client/reply_body.hpp"

namespace posthorn::detail {

namespace {

error end_of_run(const std::string& name) {
  return {errc::refused, "the run " + in_quotes(name) + " has ended", error_detail::closed};
}

}  // namespace

result<raw_watch::update> raw_watch::next(time_span within) try {
  if (!poll_) return poll_.error();
  const auto reply = (*poll_)->next(within);
  if (!reply) return reply.error();
  const workers::fields given{*reply};
  (*poll_)->continue_after(given.text("cursor"));
  if (given.flag("stale")) return update{last_, /*is_stale=*/true};
  last_.reset();
  if (given.text_or("type", requests::done_type) != requests::done_type) {
    auto flat = workers::body_of_reply(reply, from_, reply_);
    if (!flat) return (poll_ = flat.error()).error();
    last_ = std::move(*flat);
  }
  if (given.flag("ended")) poll_ = end_of_run(from_);
  return update{last_, /*is_stale=*/false, /*is_last=*/!poll_};
} catch (const workers::invalid_item& why) {
  return (poll_ = corrupted("the reply to a watch is invalid: " + std::string{why.what()})).error();
}

result<json_output_event> raw_output_reader::next(time_span within) {
  if (!poll_) return poll_.error();
  if (received_.empty()) {
    const auto reply = (*poll_)->next(within);
    if (!reply) return reply.error();
    const auto body = workers::body_of_reply(reply, from_, std::nullopt);
    if (!body) return fail(body.error());
    auto events = output_events_in(*body);
    if (!events) return fail(events.error());
    if (events->empty()) return fail(corrupted("the reply to a read has no events"));
    (*poll_)->continue_after(events->back().cursor);
    received_.assign(std::make_move_iterator(events->begin()), std::make_move_iterator(events->end()));
  }
  auto out = std::move(received_.front());
  received_.pop_front();
  if (out.type != output_event_type::end) return out;
  if (out.state != "completed")
    return fail({errc::refused,
                 "the run " + in_quotes(from_) + " has ended in the state " + in_quotes(out.state),
                 error_detail::rejected});
  poll_ = end_of_run(from_);
  return out;
}

error raw_output_reader::fail(error why) {
  poll_ = why;
  return why;
}

}  // namespace posthorn::detail
