#include "management/api/durable/live_streams.hpp"

#include "access/directory_admin.hpp"
#include "access/service_rights.hpp"
#include "base/json_members.hpp"
#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/live/live_hub.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/durable/actor_request.hpp"
#include "management/api/durable/call_tokens.hpp"
#include "management/views/cluster_view.hpp"
#include "management/views/field_check.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <mutex>

namespace posthorn::http {
namespace {

// The last event has this id. `EventSource` reconnects with it, and stops at the status 204.
constexpr std::string_view end_id = "end";

std::string sent_event(std::string_view name, std::string_view id, std::string_view data) {
  std::string out;
  if (!name.empty()) out.append("event: ").append(name) += '\n';
  if (!id.empty()) out.append("id: ").append(id) += '\n';
  out += "data: ";
  // In valid JSON, a line break is only white space.
  for (const char c : data) out += c == '\n' || c == '\r' ? ' ' : c;
  return out + "\n\n";
}

std::string cut_off_because(const node_parts& node) {
  return node.cluster == nullptr ? std::string{} : node.cluster->cut_off_because();
}

class poll_stream final : public event_stream, public std::enable_shared_from_this<poll_stream> {
public:
  poll_stream(const call& asked, live::poll first, live::token_holder::slot slot)
      : node_{asked.node},
        user_{asked.who->name},
        external_{asked.external},
        holder_{asked.holder},
        slot_{std::move(slot)},
        poll_{std::move(first)} {
    if (!holder_) return;
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    time_max = std::max(std::chrono::milliseconds{holder_->token.expires_at} -
                            std::chrono::floor<std::chrono::milliseconds>(now),
                        std::chrono::milliseconds{1});
  }

  // Responds after the first answer, so that an error has its status. An output may have no events for long, so a peek comes first.
  void open(const responder& answer) {
    auto first = poll_;
    if (first.what == live::poll::verb::read) first.what = live::poll::verb::peek;
    open_with(std::move(first), answer);
  }

  void next(taker take) override {
    if (!first_.text.empty()) return take(std::exchange(first_.text, {}), first_.is_last);
    ask(poll_, [weak = weak_from_this(), then = std::move(take)](const live::poll_answer& answer,
                                                                 const typed_json& reply) {
      const auto self = weak.lock();
      if (!self) return;
      auto news = self->news_of(answer, reply);
      if (news.failure) news = {sent_event("failure", {}, news.failure->body), true};
      then(std::move(news.text), news.is_last);
    });
  }

  // `EventSource` then reconnects, and may reach a better node.
  [[nodiscard]] bool may_continue() const override { return cut_off_because(node_).empty() && is_allowed(); }

  [[nodiscard]] bool is_allowed() const { return allowed_caller().has_value(); }

private:
  // Returns the user with its current rights, or nullopt if those no longer allow the poll.
  [[nodiscard]] std::optional<control::caller> allowed_caller() const {
    const auto access = node_.administration.access();
    if (!access || (holder_ && !node_.durable->tokens()->is_valid(*holder_))) return std::nullopt;
    if (external_ && external_->is_expired(std::chrono::system_clock::now())) return std::nullopt;
    const auto who =
        uses_registry(external_.get()) ? find_caller(access->users(), user_) : external_->as_user();
    if (!who) return std::nullopt;
    const request none;
    const call now{.node = node_, .request = none, .who = who, .access = access, .external = external_};
    const control::caller by{who, now.permissions("/")};
    const auto kind = poll_.actor.substr(0, poll_.actor.find('/'));
    if (holder_ && poll_.what == live::poll::verb::watch &&
        !node_.durable->tokens()->accepts_issuer(kind, holder_->token.issuer))
      return std::nullopt;
    const bool is_served = access->service_of_kind(kind) != nullptr;
    const bool may_poll = (is_served ? may_write_actor(*by.permissions, poll_.actor)
                                     : by.permissions->allows(permission::write, poll_.actor)) ||
                          (poll_.what != live::poll::verb::watch && by.may(permission::read, poll_.actor));
    return may_poll ? std::optional{by} : std::nullopt;
  }

  struct news {
    std::string text{};
    bool is_last = false;
    std::optional<response> failure{};
  };

  void open_with(live::poll first, const responder& answer) {
    const bool is_peek = first.what == live::poll::verb::peek;
    ask(std::move(first), [self = shared_from_this(), answer, is_peek](const live::poll_answer& given,
                                                                       const typed_json& reply) {
      const auto failure = is_peek && given.failure ? std::optional{given.failure->kind} : std::nullopt;
      // Only a read waits for a run that is about to start.
      if (failure == control::failure_kind::not_found) return self->open_with(self->poll_, answer);
      if (failure != control::failure_kind::unavailable) self->first_ = self->news_of(given, reply);
      if (self->first_.failure) return answer(std::move(*self->first_.failure));
      if (self->first_.text.empty()) self->first_.text = ":\n\n";
      // nginx would otherwise collect the events.
      answer({.content_type = "text/event-stream",
              .body = {},
              .headers = {{"X-Accel-Buffering", "no"}},
              .events = self});
    });
  }

  // The answer may start the next poll before `start_poll` has returned.
  void ask(live::poll asked, std::function<void(const live::poll_answer&, const typed_json&)> then) {
    const auto number = ++poll_count_;
    const auto alive = shared_from_this();
    auto handle = node_.durable->start_poll(std::move(asked), std::move(then));
    const std::lock_guard guard{mutex_};
    if (number == poll_count_) open_.swap(handle);
  }

  [[nodiscard]] news news_of(const live::poll_answer& answer, const typed_json& reply) {
    constexpr std::array statuses{400U, 403U, 404U, 504U, 503U};
    const auto failed = [this](response why) {
      return news{.failure = holder_ ? response_for_holder(std::move(why)) : std::move(why)};
    };
    const auto by = allowed_caller();
    if (!by) return failed(error_response(403, "the user may not read this any more"));
    if (answer.failure)
      return failed(error_response(statuses.at(static_cast<std::size_t>(answer.failure->kind)),
                                   answer.failure->what()));
    if (poll_.what != live::poll::verb::watch) return news_of_output(reply.json);
    poll_.after = answer.cursor;
    if (answer.is_stale) return {sent_event("stale", {}, "null")};
    if (reply.type == error_reply_type)
      return failed(response_of_error(422,
                                      {reply.type, holder_ ? live::error_for_holder(reply.json)
                                                           : reply.shown_to(*by->who, *by->permissions).json},
                                      "failed"));
    if (reply.json.empty())
      return failed(error_response(502, "the reply of the type " + in_quotes(reply.type) + " is not JSON"));
    auto text = sent_event({}, answer.cursor, reply.type == requests::done_type ? "null" : reply.json);
    if (answer.has_ended) text += sent_event("end", end_id, "null");
    return {std::move(text), answer.has_ended};
  }

  [[nodiscard]] news news_of_output(std::string_view events) {
    constexpr std::string_view before_cursor = R"("cursor":")";
    news out;
    // The text of each event is passed on as it is, so that no number changes.
    for (const auto event :
         json_elements(events, output_rule::value_depth_max + 2).value_or(std::vector<std::string_view>{})) {
      const auto rest = event.substr(event.find(before_cursor) + before_cursor.size());
      poll_.after = rest.substr(0, rest.find('"'));
      out.is_last = event.starts_with(R"({"type":"end")");
      // The value is the last field.
      const auto plain = std::string{without_type_trailer(event.substr(0, event.size() - 1))} + '}';
      out.text += sent_event({}, out.is_last ? end_id : std::string_view{poll_.after}, plain);
    }
    return out;
  }

  const node_parts node_;
  const std::string user_;
  const identity_ptr external_;
  const live::holder_ptr holder_;
  const live::token_holder::slot slot_;
  // One poll is open at a time, and only its answer changes these two.
  live::poll poll_;
  news first_;
  std::atomic<std::uint64_t> poll_count_{0};
  std::mutex mutex_;  // guards the next one
  std::shared_ptr<const void> open_;
};

void open_stream(const call& asked, live::poll first, const responder& answer) {
  if (asked.node.durable == nullptr || asked.node.durable->tokens() == nullptr)
    return answer(nothing_here(asked));
  if (auto refused = refusal_to_holder(asked)) return answer(std::move(*refused));
  auto slot = asked.holder ? asked.node.durable->tokens()->admit(*asked.holder, live::token_holder::use::poll,
                                                                 /*is_continued=*/true)
                           : nullptr;
  if (asked.holder && !slot) return answer(holder_over_limit());
  const bool is_watch = first.what == live::poll::verb::watch;
  first.actor = actor_in_path(asked);
  const typed_json query{first.name, first.input};
  const auto stream = std::make_shared<poll_stream>(asked, std::move(first), std::move(slot));
  if (!stream->is_allowed()) {
    return answer(error_response(403, "the user " + in_quotes(asked.who->name) + " has no " +
                                          (is_watch ? "write" : "read") + " permission on " +
                                          in_quotes(actor_in_path(asked)) + " in the virtual host '/'"));
  }
  if (const auto why = cut_off_because(asked.node); !why.empty()) return answer(error_response(503, why));
  if (asked.request.last_event_id == end_id || parameter_in(asked.request.query, "after") == end_id)
    return answer({.status = 204, .body = {}, .headers = {}});
  const auto kind = is_watch ? asked.node.durable->describe_kind(asked["kind"]) : nullptr;
  if (const auto* const form = kind ? kind->find(query.type) : nullptr; form != nullptr && form->is_query) {
    if (const auto fits = asked.node.durable->check_message(actor_in_path(asked), query); !fits)
      return answer(error_response(fits.error()));
  }
  stream->open(answer);
}

}  // namespace

void stream_watch(const call& asked, const responder& answer) {
  constexpr std::size_t depth_max = 64;
  const auto input = parameter_in(asked.request.query, "input").value_or("{}");
  if (!json_members(input, depth_max)) return answer(error_response(400, "'input' must be a JSON object"));
  open_stream(
      asked,
      {.name = asked["query"],
       .input = compact_json(input),
       .user = asked.holder ? asked.holder->user_text : user_text_of(asked.who->name, asked.external.get())},
      answer);
}

// `EventSource` repeats its first URL, so the header counts first.
void stream_output(const call& asked, const responder& answer) {
  const auto& given = asked.request;
  open_stream(asked,
              {.what = live::poll::verb::read,
               .name = asked["output"],
               .after = given.last_event_id.empty() ? parameter_in(given.query, "after").value_or("")
                                                    : given.last_event_id},
              answer);
}

}  // namespace posthorn::http
