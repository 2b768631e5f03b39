#include "durable/controls/search/job_actor.hpp"

#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "durable/controls/search/job_turn.hpp"
#include "durable/turns/key_epochs.hpp"

namespace posthorn::search {

namespace {

using job_message = boost::json::value;

bool may_see_job(const job_message& asked, const job_record& job) {
  return part(asked, "sees_all") == true || text_at(asked, "account") == job.account;
}

job_record visible_job(const raw_turn& turn, const job_message& asked) {
  auto job = find_job(turn, text_at(asked, "id"));
  if (!job || !may_see_job(asked, *job)) throw no_such_job(text_at(asked, "id"));
  return std::move(*job);
}

// Returns nullopt if the message is for an earlier job with this id.
std::optional<job_turn> addressed_job(raw_turn& turn, const job_message& message) {
  auto job = find_job(turn, text_at(message, "id"));
  if (!job || job->token != text_at(message, "token")) return std::nullopt;
  return job_turn{turn, std::move(*job)};
}

void take_create(raw_turn& turn, const job_message& asked) {
  job_record job{text_at(asked, "id"), text_at(asked, "account"), text_at(asked, "digest")};
  if (const auto present = find_job(turn, job.id)) {
    if (present->digest != job.digest)
      control::throw_invalid("a different job has the id " + in_quotes(job.id) + ": use a new id or key");
    return control::reply_with_json(turn, present->report());
  }
  job.token = std::to_string(random_id(turn.context().node));
  job.definition = part(asked, "definition").as_object();
  job.created_at = turn.now();
  job_turn own{turn, std::move(job)};
  own.on_create(part(asked, "task"));
  control::reply_with_json(turn, own.job().report());
}

void take_get(raw_turn& turn, const job_message& asked) {
  control::reply_with_json(turn, visible_job(turn, asked).report());
}

void take_stop(raw_turn& turn, const job_message& asked) {
  job_turn own{turn, visible_job(turn, asked)};
  own.on_stop(text_at(asked, "account"));
  control::reply_with_json(turn, own.job().report());
}

void take_list(raw_turn& turn, const job_message& asked) {
  constexpr std::size_t examined_max = 1000;
  const auto page = turn.map_page(job_list_map, text_at(asked, "after"), examined_max + 1);
  boost::json::array jobs;
  boost::json::value next;
  for (std::size_t index = 0; index < page.size() && next.is_null(); ++index) {
    const auto job = find_job(turn, text_at(control::object_in(page[index].value), "id")).value();
    if (may_see_job(asked, job)) jobs.emplace_back(job.report()).as_object().erase("refusals");
    const bool is_full = jobs.size() == number_at(asked, "count") || index + 1 == examined_max;
    if (is_full && index + 1 < page.size()) next = page[index].key;
  }
  control::reply_with_json(turn, {{"jobs", std::move(jobs)}, {"next", std::move(next)}});
}

void take_found(raw_turn& turn, const job_message& message) {
  if (auto own = addressed_job(turn, message)) own->on_found(message);
}

void take_tick(raw_turn& turn, const job_message& message) {
  if (auto own = addressed_job(turn, message)) own->on_tick();
}

void take_send(raw_turn& turn, const job_message& message) {
  if (auto own = addressed_job(turn, message)) own->advance();
}

void take_reply(raw_turn& turn, const job_message& /*body*/) {
  const auto rest = requests::rest_of(turn.correlation_id().value_or(""), turn.self(), requests::step_prefix);
  const job_message place = control::object_in(std::as_bytes(std::span{rest}));
  const auto run = number_at(place, "run");
  if (auto own = addressed_job(turn, place))
    own->on_reply(run / job_record::batch_size, run % job_record::batch_size);
}

}  // namespace

control::call_failure no_such_job(std::string_view id) {
  return {control::failure_kind::not_found, "there is no job " + in_quotes(id)};
}

void add_job_handlers(actor_kind& kind) {
  const auto add = [&kind](std::string_view type, void (*take)(raw_turn&, const job_message&)) {
    kind.handlers[std::string{type}] = [take](raw_turn& turn, std::span<const std::byte> body, body_format) {
      take(turn, control::object_in(body));
    };
  };
  add("create", take_create);
  add("get", take_get);
  add("stop", take_stop);
  add("list", take_list);
  add(job_found_type, take_found);
  add(job_tick_type, take_tick);
  add(job_send_type, take_send);
  add(requests::step_reply_type, take_reply);
  kind.queries.insert("get");
  kind.queries.insert("list");
}

}  // namespace posthorn::search
