// posthorn actors import: creates or replaces actors from JSON Lines.
#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/states/import_comparison.hpp"
#include "cli/states/state_verbs.hpp"
#include "cli/terminal/confirmation.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/terminal/work_progress.hpp"
#include "cli/verb.hpp"

#include <unistd.h>

#include <algorithm>
#include <deque>
#include <future>

namespace posthorn {
namespace {

struct state_import_options {
  std::string file, overdue, reason;
  bool replaces = false, is_dry_run = false, allows_unknown_fields = false, has_messages = false;
  bool is_confirmed = false;
};

boost::json::object arguments_of_import(const state_import_options& o) {
  boost::json::object out{{"replace", o.replaces},
                          {"dryRun", o.is_dry_run},
                          {"allowUnknownFields", o.allows_unknown_fields},
                          {"withMessages", o.has_messages}};
  if (!o.overdue.empty()) out["overdue"] = o.overdue;
  if (!o.reason.empty()) out["reason"] = o.reason;
  return out;
}

// Returns one result for each line. A line that stays unavailable ends the import, because a later line of its actor
// must not overtake it.
result<boost::json::array> send_batch(state_calls& calls, boost::json::object arguments,
                                      const import_batch& batch) {
  boost::json::array out(batch.lines.size());
  std::vector<std::size_t> open;
  for (std::size_t at = 0; at < out.size(); ++at) {
    const auto& fault = batch.lines[at].fault;
    if (fault.empty()) open.push_back(at);
    if (!fault.empty()) out[at] = boost::json::object{{"outcome", "invalid"}, {"reason", fault}};
  }
  for (std::optional<retry_pauses> pauses{std::in_place, calls.access}; !open.empty();) {
    auto& lines = arguments["lines"].emplace_array();
    for (const auto at : open) lines.emplace_back(batch.lines[at].text);
    const auto answer = calls.post("import", arguments);
    if (!answer) return answer.error();
    const auto& results = items_at(*answer, "results");
    if (results.size() != open.size())
      return refused("the server at " + calls.access.url + " is not a Posthorn node");
    for (std::size_t at = 0; at < open.size(); ++at) out[open[at]] = results[at];
    if (std::erase_if(open, [&out](std::size_t at) { return part(out[at], "outcome") != "unavailable"; }) !=
        0)
      pauses.emplace(calls.access);
    if (!open.empty() && !pauses->wait())
      return overloaded("line " + std::to_string(batch.lines[open[0]].number) + ": " +
                        text_at(out[open[0]], "reason"));
  }
  return out;
}

class state_import {
public:
  state_import(const command_context& c, const state_import_options& o, state_calls& calls,
               std::uint64_t line_count)
      : c_{c}, o_{o}, calls_{calls}, progress_{c.err, "lines", line_count, c.is_json || c.is_quiet} {}

  exit_code run(import_lines& lines) {
    while (!failure_) {
      auto batch = lines.next_batch();
      if (!batch) failure_ = batch.error();
      if (!batch || batch->lines.empty()) break;
      start(std::move(*batch));
    }
    while (!open_.empty()) finish_oldest();
    progress_.clear();
    if (!failure_ || done_count_ != 0) print_totals();
    if (!failure_) return failed_count_ == 0 ? exit_code::ok : exit_code::check_failed;
    const auto code = c_.fail(*failure_);
    if (failure_->code != errc::refused) c_.err << "posthorn: the import is incomplete: run it again\n";
    return code;
  }

private:
  struct open_batch {
    import_batch batch;
    std::future<result<boost::json::array>> results{};
  };

  void start(import_batch batch) {
    constexpr std::size_t open_max = 3;
    const auto shares_an_actor = [&batch](const open_batch& other) {
      return std::ranges::any_of(batch.actors,
                                 [&](const auto& one) { return other.batch.actors.contains(one.first); });
    };
    while (open_.size() == open_max || std::ranges::any_of(open_, shares_an_actor)) finish_oldest();
    if (failure_) return;
    auto& added = open_.emplace_back(open_batch{std::move(batch)});
    added.results = std::async(std::launch::async, [this, &sent = added.batch] {
      return send_batch(calls_, arguments_of_import(o_), sent);
    });
  }

  void finish_oldest() {
    const auto results = open_.front().results.get();
    if (!results && !failure_) failure_ = results.error();
    for (std::size_t at = 0; results && at < results->size(); ++at)
      count(open_.front().batch.lines[at], (*results)[at]);
    open_.pop_front();
    progress_.show(done_count_);
  }

  void count(const numbered_line& line, const boost::json::value& how) {
    ++done_count_;
    if (const auto known = counts_.find(text_at(how, "outcome")); known != counts_.end()) {
      ++known->second;
      return;
    }
    ++failed_count_;
    progress_.clear();
    const auto actor = text_at(how, "actor");
    c_.err << "posthorn: line " << line.number
           << printable((actor.empty() ? "" : ", " + actor) + ": " + text_at(how, "reason")) << '\n';
  }

  void print_totals() {
    if (c_.is_json) {
      boost::json::object out(counts_.begin(), counts_.end());
      out["failed"] = failed_count_;
      out["dry_run"] = o_.is_dry_run;
      (void)show_json(c_, out);
    } else if (!c_.is_quiet) {
      c_.out << (o_.is_dry_run ? "dry run: " : "");
      for (const auto& [outcome, count] : counts_) c_.out << with_thousands(count) << ' ' << outcome << ", ";
      c_.out << with_thousands(failed_count_) << " failed\n";
      if (counts_["skipped"] != 0) c_.out << "the skipped actors exist already; --replace overwrites them\n";
    }
  }

  const command_context& c_;
  const state_import_options& o_;
  state_calls& calls_;
  work_progress progress_;
  std::deque<open_batch> open_;
  std::map<std::string, std::uint64_t> counts_{{"created", 0}, {"replaced", 0}, {"skipped", 0}};
  std::uint64_t done_count_ = 0, failed_count_ = 0;
  std::optional<error> failure_;
};

// Returns the number of lines, which can then be read again.
result<std::uint64_t> compare_and_confirm(const command_context& c, const state_import_options& o,
                                          state_calls& calls, import_lines& lines) {
  if (auto r = lines.keep_for_rewind(); !r) return r.error();
  std::ostream discarded{nullptr};
  const auto count = compare_import(calls, lines,
                                    c.is_quiet && o.is_confirmed ? discarded
                                    : c.is_json                  ? c.err
                                                                 : c.out);
  if (!count) return count;
  if (auto r = lines.rewind(); !r) return r.error();
  if (o.is_confirmed || o.is_dry_run || *count == 0) return count;
  const auto confirmed =
      confirm_on_terminal("Import " + counted(*count, "line") + ", and replace the stored states?");
  return confirmed ? count : confirmed.error();
}

exit_code import_states_from_lines(const command_context& c, const state_import_options& o) {
  if (o.file.empty() && ::isatty(STDIN_FILENO) == 1) {
    c.err << "posthorn: name a file, or pipe the lines into this command\n";
    return exit_code::wrong_usage;
  }
  const auto file = open_input(o.file.empty() ? "-" : o.file);
  if (!file) return c.fail(file.error());
  import_lines lines{file->get()};
  state_calls calls{c.access};
  const auto count = o.replaces ? compare_and_confirm(c, o, calls, lines) : result<std::uint64_t>{0U};
  return count ? state_import{c, o, calls, *count}.run(lines) : c.fail(count.error());
}

}  // namespace

void add_state_import(CLI::App& actors, command_context& context) {
  const auto [verb, o] =
      add_verb(actors, context, "import", "Create or replace durable actors from JSON Lines",
               import_states_from_lines);
  verb->add_option("FILE", o->file, "One actor on each line (standard input)")->option_text(" ");
  verb->add_flag("--replace", o->replaces, "Show the differences, and replace existing actors");
  verb->add_flag("--yes", o->is_confirmed, "Replace them without asking");
  verb->add_flag("--dry-run", o->is_dry_run, "Check each line, and change nothing");
  verb->add_flag("--allow-unknown-fields", o->allows_unknown_fields,
                 "Accept fields that the kind does not declare");
  verb->add_flag("--with-messages", o->has_messages, "Also send the messages in the lines");
  verb->add_option("--overdue", o->overdue, "What happens to reminders that are overdue")
      ->check(CLI::IsMember({"fire", "drop"}))
      ->option_text("fire|drop");
  verb->add_option("--reason", o->reason, "For the audit log")->option_text("TEXT");
}

}  // namespace posthorn
