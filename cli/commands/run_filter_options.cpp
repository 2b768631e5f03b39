#include "cli/commands/run_filter_options.hpp"

#include "base/answer_field.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>

namespace posthorn {

void run_filter_options::add_to(CLI::App& command) {
  command.add_option("KIND", workflow, "A workflow that `posthorn actors kinds` lists")
      ->required()
      ->option_text(" ");
  const auto add_attributes = [this](const std::vector<std::string>& given) {
    for (const auto& one : given) {
      const auto equals = one.find('=');
      if (equals == std::string::npos ||
          !attributes.emplace(one.substr(0, equals), one.substr(equals + 1)).second)
        throw CLI::ValidationError{"--where", "give each attribute once, such as customer=42"};
    }
  };
  command
      .add_option_function<std::vector<std::string>>("--where", add_attributes,
                                                     "An attribute of the run; may be repeated")
      ->allow_extra_args(false)
      ->option_text("NAME=VALUE");
  command
      .add_option("--state", states,
                  "running, compensating, completed, failed,\ncancelled, terminated or compensation_failed")
      ->allow_extra_args(false)
      ->delimiter(',')
      ->check(CLI::IsMember({"running", "compensating", "completed", "failed", "cancelled", "terminated",
                             "compensation_failed"}))
      ->option_text("STATE,...");
  const auto add_time = [&](const char* option, const char* field, const char* help) {
    const auto read = [this, option, field](const std::string& given) {
      const auto time = past_time_from(given);
      if (!time)
        throw CLI::ValidationError{option,
                                   "give an age such as 2h, or a local time such as '2026-01-31 12:00:00'"};
      times[field] = std::max<std::int64_t>(*time, 0);
    };
    command.add_option_function<std::string>(option, read, help)->option_text("TIME");
  };
  add_time("--started-from", "started_from", "Such as 2h (ago), or '2026-01-31 12:00:00'");
  add_time("--started-before", "started_before", "Only runs that started earlier");
  add_time("--ended-from", "ended_from", "Only runs that ended then or later");
  add_time("--ended-before", "ended_before", "Only runs that ended earlier");
}

std::string run_filter_options::query() const {
  auto out = "?workflow=" + percent_encoded(workflow);
  for (const auto& state : states) out += (&state == &states.front() ? "&state=" : ",") + state;
  for (const auto& [name, value] : attributes)
    out += "&attribute." + percent_encoded(name) + '=' + percent_encoded(value);
  for (const auto& [field, time] : times) out += '&' + field + '=' + std::to_string(time);
  return out;
}

boost::json::object run_filter_options::json() const {
  boost::json::object out{{"workflow", workflow}};
  if (!states.empty()) out["states"] = boost::json::array(states.begin(), states.end());
  for (const auto& [field, time] : times) out[field] = time;
  auto& values = out["attributes"].emplace_object();
  for (const auto& [name, value] : attributes) values[name] = value;
  return out;
}

std::string matches_in_words(const boost::json::value& counted) {
  const auto count = number_at(counted, "count");
  return (part(counted, "exact") == true ? "" : "at least ") + with_thousands(count) +
         (count == 1 ? " run matches" : " runs match");
}

}  // namespace posthorn
