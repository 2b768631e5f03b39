#include "durable/controls/search/job_record.hpp"

#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"

#include <algorithm>
#include <array>

namespace posthorn::search {

namespace {

constexpr std::array<std::string_view, 5> job_state_names{"counting", "running", "done", "stopped", "failed"};
constexpr std::size_t reason_count_max = 10, reason_size_max = 200, named_runs_max = 5;

boost::json::object progress_of(const job_record& job) {
  boost::json::object out{{"id", job.id},
                          {"user", job.account},
                          {"state", name_of(job.state)},
                          {"matched", job.matched},
                          {"done", job.done},
                          {"refused", job.refused},
                          {"unanswered", job.unanswered},
                          {"problem", nullptr},
                          {"created_at", job.created_at},
                          {"ended_at", nullptr}};
  if (!job.problem.empty()) out["problem"] = job.problem;
  if (job.ended_at != 0) out["ended_at"] = job.ended_at;
  auto& refusals = out["refusals"].emplace_array();
  for (const auto& [reason, group] : job.refusals) {
    const boost::json::array runs(group.first_runs.begin(), group.first_runs.end());
    refusals.push_back(boost::json::object{{"reason", reason}, {"count", group.count}, {"runs", runs}});
  }
  return out;
}

}  // namespace

std::string_view name_of(job_state state) { return job_state_names.at(static_cast<std::size_t>(state)); }

job_record job_record::read(const boost::json::value& stored) {
  const auto state_index = std::ranges::find(job_state_names, std::string_view{text_at(stored, "state")}) -
                           job_state_names.begin();
  job_record out{.id = text_at(stored, "id"),
                 .account = text_at(stored, "user"),
                 .digest = text_at(stored, "digest"),
                 .token = text_at(stored, "token"),
                 .definition = part(stored, "definition").as_object(),
                 .number = number_at(stored, "number"),
                 .created_at = static_cast<std::int64_t>(number_at(stored, "created_at")),
                 .state = static_cast<job_state>(state_index),
                 .position = text_at(stored, "position"),
                 .problem = text_at(stored, "problem"),
                 .batch_count = number_at(stored, "batches"),
                 .sent_batch_count = number_at(stored, "sent"),
                 .matched = number_at(stored, "matched"),
                 .done = number_at(stored, "done"),
                 .refused = number_at(stored, "refused"),
                 .unanswered = number_at(stored, "unanswered"),
                 .ended_at = static_cast<std::int64_t>(number_at(stored, "ended_at"))};
  for (const auto& one : items_at(stored, "open"))
    out.open[number_at(one, "batch")] = {number_at(one, "waiting"), number_at(one, "ticks")};
  for (const auto& one : items_at(stored, "refusals")) {
    auto& group = out.refusals[text_at(one, "reason")];
    group.count += number_at(one, "count");
    for (const auto& run : items_at(one, "runs")) group.first_runs.emplace_back(run.as_string());
  }
  return out;
}

boost::json::object job_record::stored() const {
  auto out = progress_of(*this);
  out.insert({{"digest", digest},
              {"token", token},
              {"definition", definition},
              {"number", number},
              {"position", position},
              {"batches", batch_count},
              {"sent", sent_batch_count}});
  auto& batches = out["open"].emplace_array();
  for (const auto& [batch, one] : open)
    batches.push_back(boost::json::object{
        {"batch", batch}, {"waiting", one.waiting.to_ulong()}, {"ticks", one.tick_count}});
  return out;
}

boost::json::object job_record::report() const {
  auto out = definition;
  for (const auto& [name, value] : progress_of(*this)) out[name] = value;
  return out;
}

std::string job_record::workflow() const { return text_at(definition.at("filter"), "workflow"); }

bool job_record::may_send_batch() const {
  auto count = batch_size;
  for (const auto& [batch, one] : open) count += one.waiting.count();
  return state == job_state::running && sent_batch_count < batch_count && count <= open_requests_max;
}

bool job_record::close_request(std::uint64_t batch, std::size_t index) {
  const auto found = open.find(batch);
  if (found == open.end() || index >= batch_size || !found->second.waiting.test(index)) return false;
  if (found->second.waiting.reset(index).none()) open.erase(found);
  return true;
}

void job_record::note_reason(const std::string& run, std::string reason) {
  // Reasons that differ only by the run's id form one group.
  const auto name = in_quotes(run);
  if (const auto at = reason.find(name); at != std::string::npos)
    reason.replace(at, name.size(), in_quotes(workflow() + "/ID"));
  reason.resize(cut_between_characters(without_stack(reason), reason_size_max).size());
  auto& group =
      refusals[refusals.contains(reason) || refusals.size() < reason_count_max ? reason : "other reasons"];
  ++group.count;
  if (group.first_runs.size() < named_runs_max) group.first_runs.push_back(run);
}

}  // namespace posthorn::search
