// posthorn actors edit: changes the state of one actor, unless the actor has changed it meanwhile.
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/saved_text.hpp"
#include "cli/api_request.hpp"
#include "cli/states/line_reader.hpp"
#include "cli/states/state_calls.hpp"
#include "cli/states/state_text.hpp"
#include "cli/states/state_verbs.hpp"
#include "cli/temporary_directory.hpp"
#include "cli/terminal/confirmation.hpp"
#include "cli/verb.hpp"
#include "persist/store/store_copy.hpp"

#include <cstdlib>
#include <fstream>

namespace posthorn {
namespace {

struct state_edit_options {
  std::string name, reason;
  std::optional<std::string> file, tag;
  std::vector<std::string> assignments;
  bool is_confirmed = false, allows_unknown_fields = false;
};

result<std::string> read_state_file(const std::string& path) {
  const auto file = open_input(path);
  if (!file) return file.error();
  // Indentation and UTF-16 make a file larger than its line.
  std::string bytes(8 * line_reader::size_max, '\0');
  bytes.resize(std::fread(bytes.data(), 1, bytes.size(), file->get()));
  if (std::ferror(file->get()) != 0) return from_errno("cannot read " + path);
  if (std::feof(file->get()) == 0) return refused("the new state exceeds 3 MiB");
  const auto text = saved_text(bytes);
  if (!text) return text;
  if (is_valid_json(*text, state_depth_max)) return compact_json(*text);
  const auto parsed = json_value(*text);
  return refused("the new state is not JSON: " + (parsed ? "it has too many levels" : parsed.error().text));
}

result<std::string> state_from_editor(std::string_view state, bool may_ask) {
  const char* editor = std::getenv("VISUAL");
  if (editor == nullptr || *editor == '\0') editor = std::getenv("EDITOR");
  if (editor == nullptr || *editor == '\0')
    return refused("give --set PATH=JSON or --file FILE, or set EDITOR");
  const auto directory = temporary_directory::make();
  if (!directory) return directory.error();
  const auto path = ((*directory)->path() / "state.json").string();
  if (!(std::ofstream{path} << indented_json(state) << std::flush)) return refused("cannot write " + path);
  // The editor's setting may have arguments, so a shell runs it.
  auto command = std::string{editor} + " '";
  for (const char c : path) command += c == '\'' ? std::string{R"('\'')"} : std::string(1, c);
  command += '\'';
  for (;;) {
    if (std::system(command.c_str()) != 0)
      return refused("nothing was changed, because the editor " + std::string{editor} + " failed");
    auto out = read_state_file(path);
    if (out || !may_ask || !confirm_on_terminal(printable(out.error().text) + "\nEdit it again?")) return out;
  }
}

result<std::string> edited_state(const state_edit_options& o, std::string_view stored) {
  if (!o.file && o.assignments.empty()) return state_from_editor(stored, !o.is_confirmed);
  auto out = o.file ? read_state_file(*o.file) : compact_json(stored);
  for (const auto& one : o.assignments) {
    if (out) out = with_assignment(*out, one);
  }
  return out;
}

result<std::string> stored_line_of(state_calls& calls, const std::string& name) {
  const auto page =
      calls.post("export", {{"names", boost::json::array(1, json_of_text(name))}, {"stateOnly", true}});
  if (!page) return page.error();
  if (const auto& lines = items_at(*page, "lines"); !lines.empty())
    return std::string{lines.front().as_string()};
  const auto& failed = items_at(*page, "failed");
  return refused("cannot edit " + name + ": " +
                 (failed.empty() ? "it does not exist" : text_at(failed.front(), "reason")));
}

struct stored_edit {
  std::string tag;
  bool is_migrated = false;
};

result<stored_edit> store_edit(state_calls& calls, const state_edit_options& o, const std::string& line,
                               bool is_dry_run) {
  const boost::json::object arguments{{"lines", boost::json::array(1, json_of_text(line))},
                                      {"replace", true},
                                      {"dryRun", is_dry_run},
                                      {"allowUnknownFields", o.allows_unknown_fields},
                                      {"reason", o.reason}};
  for (retry_pauses pauses{calls.access};;) {
    const auto answer = calls.post("import", arguments);
    if (!answer) return answer.error();
    const auto& results = items_at(*answer, "results");
    const auto how = results.empty() ? boost::json::value{} : results.front();
    const auto outcome = text_at(how, "outcome");
    if (outcome == "replaced") return stored_edit{text_at(how, "tag"), part(how, "migrated") == true};
    if (outcome == "conflict")
      return refused(o.name + " has changed since it was read: look at it, and edit it again");
    if (outcome != "unavailable") return refused("nothing was changed: " + text_at(how, "reason"));
    if (!pauses.wait()) return overloaded(text_at(how, "reason"));
  }
}

// A migration could drop what was set. Only a state that it cannot take has to be edited in its old version.
result<void> check_is_migrated(state_calls& calls, state_edit_options o, const std::string& unedited_line) {
  o.allows_unknown_fields = true;
  const auto unedited = store_edit(calls, o, unedited_line, /*is_dry_run=*/true);
  if (!unedited || !unedited->is_migrated) return {};
  return refused(
      "nothing was changed: " + o.name +
      " is stored in an older version, so its migration could drop the edit: run `posthorn actors migrate " +
      o.name + "` first");
}

result<stored_edit> check_confirm_and_store(state_calls& calls, const state_edit_options& o,
                                            const std::string& line, const std::string& former_tag) {
  const auto checked = store_edit(calls, o, line, /*is_dry_run=*/true);
  if (!checked) return checked;
  if (checked->tag == former_tag)
    return refused("nothing was changed: the kind's code reads the new state as the stored one");
  if (const auto r = o.is_confirmed ? result<void>{} : confirm_on_terminal("Store this state?"); !r)
    return r.error();
  return store_edit(calls, o, line, /*is_dry_run=*/false);
}

exit_code report_edit(const command_context& c, const std::string& name, const std::string& tag,
                      bool is_changed) {
  if (c.is_json)
    return show_json(c, boost::json::object{{"actor", name}, {"changed", is_changed}, {"tag", tag}});
  if (!c.is_quiet)
    c.out << printable(name + (is_changed ? " is stored" : " is unchanged") + ", with the tag " + tag)
          << '\n';
  return exit_code::ok;
}

exit_code edit_state(const command_context& c, const state_edit_options& o) {
  constexpr std::size_t differences_max = 200;
  if (o.reason.find_first_not_of(' ') == o.reason.npos) {
    c.err << "posthorn: --reason is empty: say why the state is changed\n";
    return exit_code::wrong_usage;
  }
  state_calls calls{c.access};
  const auto stored_line = stored_line_of(calls, o.name);
  if (!stored_line) return c.fail(stored_line.error());
  auto stored = fields_of_json(*stored_line);
  const auto tag = string_in(stored, "tag");
  if (!stored.contains("state"))
    return c.fail(refused("cannot edit " + o.name + ": JSON would lose a part of its state"));
  if (o.tag && o.tag != tag)
    return c.fail(refused("nothing was changed: " + o.name + " has the tag " + tag + ", not " + *o.tag));
  auto line = R"({"actor":)" + std::string{stored["actor"]} + R"(,"ifTag":)" + std::string{stored["tag"]};
  if (stored.contains("version")) line += R"(,"version":)" + std::string{stored["version"]};
  line += R"(,"state":)";
  if (const auto checked = check_is_migrated(calls, o, line + std::string{stored["state"]} + '}'); !checked)
    return c.fail(checked.error());
  const auto state = edited_state(o, stored["state"]);
  if (!state) return c.fail(state.error());
  state_differences found{differences_max};
  found.compare("", stored["state"], *state);
  if (found.empty()) return report_edit(c, o.name, tag, /*is_changed=*/false);
  if (!c.is_quiet || !o.is_confirmed)
    (c.is_json ? c.err : c.out) << printable(o.name) << '\n' << found.text() << std::flush;
  const auto done = check_confirm_and_store(calls, o, line + *state + '}', tag);
  return done ? report_edit(c, o.name, done->tag, /*is_changed=*/true) : c.fail(done.error());
}

}  // namespace

void add_state_edit(CLI::App& actors, command_context& context) {
  const auto [verb, o] =
      add_verb(actors, context, "edit", "Change a durable actor's state, by default in $EDITOR", edit_state);
  verb->add_option("NAME", o->name, "Actor name, such as order/7")->required()->option_text(" ");
  verb->add_option("--set", o->assignments, "Set a field, such as lines.0.count=2; repeatable")
      ->allow_extra_args(false)
      ->option_text("PATH=JSON");
  verb->add_option("--file", o->file, "The new state; -: standard input")->option_text("FILE");
  verb->add_option("--if-tag", o->tag, "Only if the actor has this tag, from an export")->option_text("TAG");
  verb->add_option("--reason", o->reason, "For the audit log; required")->required()->option_text("TEXT");
  verb->add_flag("--allow-unknown-fields", o->allows_unknown_fields,
                 "Accept fields that the kind does not declare");
  verb->add_flag("--yes", o->is_confirmed, "Store it without asking");
}

}  // namespace posthorn
