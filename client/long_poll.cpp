#include "client/long_poll.hpp"

#include "base/readable_text.hpp"

namespace posthorn::workers {

long_poll::~long_poll() {
  if (reply_.valid()) link_->cancel(id_);
}

result<item> long_poll::next(time_span within) {
  if (failure_) return *failure_;
  if (!reply_.valid()) {
    const auto promise = std::make_shared<std::promise<result<item>>>();
    reply_ = promise->get_future();
    id_ = link_->add({.message = call_,
                      .repeating = client_call::repetition::is_harmless,
                      .within = time_span::longest,
                      .done = [promise](result<item> outcome) { promise->set_value(std::move(outcome)); }});
  }
  if (reply_.wait_for(within.value()) != std::future_status::ready) {
    const auto cause = link_->why_waiting(id_);
    return error{errc::unreachable,
                 "nothing new from " + in_quotes(fields{call_}.text("to")) + " within " +
                     std::to_string(within.value().count()) + " ms" + (cause.empty() ? "" : ": " + cause),
                 error_detail::timeout};
  }
  auto out = reply_.get();
  if (!out) failure_ = out.error();
  return out;
}

}  // namespace posthorn::workers
