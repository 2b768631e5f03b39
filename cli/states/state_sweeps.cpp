// posthorn actors migrate and republish.
#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/states/state_calls.hpp"
#include "cli/states/state_verbs.hpp"
#include "cli/terminal/work_progress.hpp"
#include "cli/verb.hpp"

namespace posthorn {
namespace {

struct sweep_options {
  std::string prefix, after;
  const char *operation = "", *participle = "";
};

exit_code sweep_states(const command_context& c, const sweep_options& o) {
  boost::json::object arguments{{"prefix", as_actor_prefix(o.prefix)}};
  if (!o.after.empty()) arguments["after"] = o.after;
  work_progress progress{c.err, "actors", 0, c.is_json || c.is_quiet};
  std::uint64_t done_count = 0, failed_count = 0;
  std::string last;
  const auto swept = state_calls{c.access}.post_pages(o.operation, arguments, [&](const auto& page) {
    for (const auto& one : items_at(page, "failed")) {
      progress.clear();
      c.err << "posthorn: " << printable(text_at(one, "actor") + ": " + text_at(one, "reason")) << '\n';
      ++failed_count;
    }
    done_count += number_at(page, "done");
    last = text_at(page, "next");
    progress.show(done_count + failed_count);
    return true;
  });
  progress.clear();
  const auto totals = counted(done_count, "actor") + ' ' + o.participle +
                      (failed_count == 0 ? "" : ", " + counted(failed_count, "actor") + " failed");
  if (!swept) {
    if (!last.empty())
      c.err << "posthorn: " << totals << " so far; continue with --after " << printable(last) << '\n';
    return c.fail(swept.error());
  }
  if (c.is_json) {
    (void)show_json(c, boost::json::object{{"done", done_count}, {"failed", failed_count}});
  } else if (!c.is_quiet) {
    c.out << totals << '\n';
  }
  return failed_count == 0 ? exit_code::ok : exit_code::check_failed;
}

}  // namespace

void add_state_sweeps(CLI::App& actors, command_context& context) {
  const auto add = [&](const char* operation, const char* participle, const char* help) {
    const auto [verb, o] = add_verb(actors, context, operation, help, sweep_states);
    o->operation = operation;
    o->participle = participle;
    verb->add_option("PREFIX", o->prefix, "A kind, or a name prefix such as order/2026")
        ->required()
        ->option_text(" ");
    verb->add_option("--after", o->after, "Continue after this actor")->option_text("NAME");
  };
  add("migrate", "migrated", "Store older states in the current version of their kind");
  add("republish", "republished", "Send each state to the change feed again");
}

}  // namespace posthorn
