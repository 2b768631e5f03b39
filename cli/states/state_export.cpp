// posthorn actors export: writes actors as JSON Lines, from a node or from a backup.
#include "base/answer_field.hpp"
#include "cli/states/actor_messages.hpp"
#include "cli/states/backup_states.hpp"
#include "cli/states/line_reader.hpp"
#include "cli/states/state_text.hpp"
#include "cli/states/state_verbs.hpp"
#include "cli/terminal/work_progress.hpp"
#include "cli/verb.hpp"
#include "persist/lmdb/damage_guard.hpp"

#include <set>

namespace posthorn {
namespace {

struct state_export_options {
  std::vector<std::string> targets, key_files;
  std::optional<std::string> names_file, backup;
  bool is_prefix = false, is_state_only = false, has_messages = false;
};

class state_export {
public:
  // `backup` is null for an export from a node.
  state_export(const command_context& c, const state_export_options& o, const backup_states* backup)
      : c_{c}, o_{o}, backup_{backup} {}

  exit_code run() {
    const auto done = export_all();
    progress_.clear();
    if (!done) return c_.fail(with_context(count_ == 0 ? "" : "the export is incomplete: ", done.error()));
    if (failed_count_ != 0)
      return c_.fail(refused(counted(failed_count_, "actor") + " could not be exported, " +
                             counted(count_, "actor") + " exported"));
    if (!c_.is_quiet && c_.out.flush()) c_.err << counted(count_, "actor") << " exported\n";
    return exit_code::ok;
  }

private:
  result<void> export_all() {
    for (const auto& one : o_.targets) {
      const bool is_prefix = o_.is_prefix || as_actor_prefix(one).ends_with('/');
      if (auto r = is_prefix ? export_prefix(as_actor_prefix(one)) : add_name(one); !r) return r;
    }
    if (auto r = o_.names_file ? add_names_in(*o_.names_file) : result<void>{}; !r) return r;
    return export_names();
  }

  result<void> add_names_in(const std::string& path) {
    const auto file = open_input(path);
    if (!file) return file.error();
    for (line_reader reader{file->get()}; c_.out;) {
      const auto line = reader.next();
      if (!line) return line.error();
      if (!*line) break;
      if (!(*line)->fault.empty()) {
        note_failure("line " + std::to_string((*line)->number), (*line)->fault);
      } else if (auto r = add_name((*line)->text); !r) {
        return r;
      }
    }
    return {};
  }

  // One call takes names of one kind.
  result<void> add_name(const std::string& name) {
    constexpr std::size_t names_max = 1000;
    if (const auto checked = check_name_of_actor(name); !checked) {
      note_failure(name.substr(0, 255), checked.error().text);
      return {};
    }
    if (!names_.empty() &&
        (names_.size() == names_max || !names_.begin()->starts_with(name.substr(0, name.find('/') + 1)))) {
      if (auto r = export_names(); !r) return r;
    }
    names_.insert(name);
    return {};
  }

  result<void> export_names() {
    const auto names = std::exchange(names_, {});
    if (names.empty()) return {};
    if (backup_ == nullptr) return export_pages({{"names", boost::json::array(names.begin(), names.end())}});
    for (const auto& name : names) {
      if (!export_from_backup(name)) note_failure(name, "it is not in the backup");
    }
    return {};
  }

  result<void> export_prefix(const std::string& prefix) {
    if (backup_ == nullptr) return export_pages({{"prefix", prefix}, {"count", 1000}});
    for (std::string after; c_.out;) {
      const auto names = backup_->names(prefix, after);
      if (!names) return names.error();
      // A backup cannot say that a kind is unknown, and a mistyped one should not look like a success.
      if (names->empty() && after.empty())
        return refused("the backup has no actor whose name starts with " + prefix);
      if (names->empty()) break;
      for (const auto& name : *names) export_from_backup(name);
      after = names->back();
    }
    return {};
  }

  // Returns false if the actor does not exist.
  bool export_from_backup(const std::string& name) {
    const auto line = backup_->line(name, o_.is_state_only);
    if (!line) note_failure(name, line.error().text);
    if (line && *line) write(**line);
    return !line || line->has_value();
  }

  result<void> export_pages(boost::json::object arguments) {
    arguments["stateOnly"] = o_.is_state_only;
    std::optional<error> outage;
    const auto done = calls_.post_pages("export", std::move(arguments), [&](const boost::json::value& page) {
      for (const auto& one : items_at(page, "failed"))
        note_failure(text_at(one, "actor"), text_at(one, "reason"));
      for (const auto& one : items_at(page, "lines")) {
        std::string text{one.as_string()};
        const auto name = o_.has_messages ? string_in(fields_of_json(text), "actor") : "";
        const auto line = o_.has_messages ? messages_.add_to(name, std::move(text)) : std::move(text);
        if (line) {
          write(*line);
        } else if (line.error().code == errc::refused) {
          note_failure(name, line.error().text);
        } else {
          outage = line.error();
          return false;
        }
      }
      return c_.out.good();
    });
    return outage ? *outage : done;
  }

  void write(const std::string& line) {
    c_.out << line << '\n';
    progress_.show(++count_);
  }

  void note_failure(const std::string& name, const std::string& reason) {
    progress_.clear();
    c_.err << "posthorn: " << printable(name + ": " + reason) << '\n';
    ++failed_count_;
  }

  const command_context& c_;
  const state_export_options& o_;
  const backup_states* const backup_;
  state_calls calls_{c_.access};
  actor_messages messages_{calls_};
  // Lines on a terminal are progress enough.
  work_progress progress_{c_.err, "actors", 0, c_.is_quiet || c_.screen.columns != 0};
  std::set<std::string> names_;  // not exported yet
  std::uint64_t count_ = 0, failed_count_ = 0;
};

exit_code export_states_as_lines(const command_context& c, const state_export_options& o) {
  const char* fault = nullptr;
  if (o.targets.empty() && !o.names_file)
    fault = "name a kind such as order/, actors such as order/7, or --names FILE";
  if (o.backup == "-" && o.names_file == "-")
    fault = "--names and --from-backup cannot both read standard input";
  if (fault != nullptr) {
    c.err << "posthorn: " << fault << '\n';
    return exit_code::wrong_usage;
  }
  if (!o.backup) return state_export{c, o, nullptr}.run();
  work_progress progress{c.err, "MiB", 0, c.is_quiet};
  const auto backup = backup_states::open(*o.backup, o.key_files,
                                          [&](std::uint64_t copied) { progress.show(copied >> 20U); });
  progress.clear();
  if (!backup) {
    const auto code = c.fail(backup.error());
    return backup.error().code == errc::overloaded ? exit_code::cannot_create : code;
  }
  const damage_guard guard{"posthorn", *o.backup};
  return state_export{c, o, backup->get()}.run();
}

}  // namespace

void add_state_export(CLI::App& actors, command_context& context) {
  const auto [verb, o] =
      add_verb(actors, context, "export", "Write durable actors as JSON Lines", export_states_as_lines);
  verb->add_option("NAME", o->targets, "Actors such as order/7, or a kind such as order/")
      ->option_text("...");
  verb->add_flag("--prefix", o->is_prefix, "Export all actors whose names start with NAME");
  verb->add_option("--names", o->names_file, "Read names, one per line; -: standard input")
      ->option_text("FILE");
  verb->add_flag("--state-only", o->is_state_only, "Leave out maps and reminders");
  auto* const backup =
      verb->add_option("--from-backup", o->backup, "Read a backup, through a copy in $TMPDIR")
          ->option_text("BACKUP");
  verb->add_flag("--with-messages", o->has_messages, "Add dead letters and waiting messages")
      ->excludes(backup)
      ->option_text(" ");
  verb->add_option("--key-file", o->key_files, "The master key of an encrypted backup")
      ->needs(backup)
      ->allow_extra_args(false)
      ->option_text("FILE");
}

}  // namespace posthorn
