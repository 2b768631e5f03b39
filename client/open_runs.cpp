#include "client/open_runs.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/url.hpp"

#include <set>

namespace posthorn {

std::string path_of_run(std::string_view name) {
  const auto slash = name.find('/');
  return "/api/workflows/" + percent_encode(name.substr(0, slash)) + '/' +
         percent_encode(name.substr(slash + 1));
}

result<void> open_run_export::add_workflow(const std::string& kind) {
  std::set<std::string> seen;
  // Runs move through the states in this order. A retry or a reset returns a run to the first.
  for (const auto* const state : {"running", "compensating", "compensation_failed", "running"}) {
    std::string after;
    do {
      const auto text = get("/api/workflows/" + percent_encode(kind) + "?count=1000&state=" + state +
                            "&after=" + percent_encode(after));
      if (!text) return text.error();
      const auto page = json_value(*text);
      if (!page || !part(*page, "runs").is_array())
        return refused("the response is not a list of the runs of " + in_quotes(kind));
      for (const auto& run : items_at(*page, "runs")) {
        const auto [name, is_new] = seen.insert(text_at(run, "name"));
        if (auto added = is_new ? add_run(*name) : result<void>{}; !added) return added;
      }
      after = text_at(*page, "next");
    } while (!after.empty());
  }
  return {};
}

result<void> open_run_export::add_run(const std::string& name) {
  const auto text = get(path_of_run(name) + "/export?only=open");
  if (!text && text.error().code == errc::unreachable) return text.error();
  const auto last_line = text ? text->rfind(R"({"exported":)") : std::string::npos;
  if (last_line == 0) return {};  // The run has ended since it was listed.
  ++run_count;
  if (last_line != std::string::npos) return write(std::string_view{*text}.substr(0, last_line));
  ++unreadable_count;
  const std::string why = text ? "the response is not an export" : text.error().text;
  return write(json_text(boost::json::object{{"name", name}, {"error", why}}) + '\n');
}

result<void> open_run_export::finish() const {
  return write(R"({"exported":)" + std::to_string(run_count) + "}\n");
}

}  // namespace posthorn
