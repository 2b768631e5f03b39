// posthorn backup: copies the store of a node, which may run meanwhile, into a directory, a file or a pipe; or all that a
// cluster has, in the same ways.
// posthorn restore: makes a data directory of such a copy.
// posthorn activate: starts the links and schedules of a node or a cluster that runs on such a directory.
// posthorn compact: puts such a copy, which has no free pages, in the place of the store.
#include "persist/tools/backup.hpp"
#include "base/version.hpp"
#include "cli/api_request.hpp"
#include "cli/cluster/cluster_backup.hpp"
#include "cli/command.hpp"
#include "cli/temporary_directory.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/terminal/work_progress.hpp"
#include "persist/lmdb/damage_guard.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/store/restored_streams.hpp"
#include "persist/store/store_copy.hpp"
#include "persist/tools/archive.hpp"
#include "persist/tools/compaction.hpp"
#include "persist/tools/segment_backup.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <system_error>

namespace posthorn {
namespace {

namespace fs = std::filesystem;

// A target with this ending is one file, and any other is a directory.
constexpr std::string_view file_ending = ".posthorn";
constexpr std::string_view standard = "-";
// The directory with the backup of a cluster has this file, for people. Its first line has these words, and so has that of one file.
constexpr std::string_view note_file = "backup.txt", of_cluster = " of a cluster";

struct backup_options {
  std::string from, to;
  std::uint64_t rate_mib = 64;
  bool takes_gaps = false;
  std::string note{};  // empty: the version and the time
};

std::uint64_t size_of_data_file(const fs::path& directory) {
  std::error_code failed;
  const auto size = fs::file_size(directory / "data.mdb", failed);
  return failed ? 0 : size;
}

std::uint64_t size_of_store(const fs::path& directory) {
  auto size = size_of_data_file(directory);
  if (const auto segments = find_segment_files(directory)) {
    for (const auto& one : *segments) size += one.size;
  }
  return size;
}

std::string note_of_now() {
  const auto now = std::time(nullptr);
  std::tm parts{};
  ::gmtime_r(&now, &parts);
  char text[32] = "";
  (void)std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts);
  return '(' + std::string{product_version} + ", " + text + ')';
}

result<std::uint64_t> write_to_file(const backup_options& options,
                                    const std::function<void(std::uint64_t)>& on_progress) {
  const fs::path path{options.to}, aside{options.to + ".copying"};
  std::error_code failed;
  if (fs::exists(path, failed)) return refused(path.string() + " already exists; choose another name");
  const descriptor file{::open(aside.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  if (file.get() < 0) return from_errno("cannot create " + aside.string());
  auto size = write_archive({options.from, file.get(), path.string(),
                             options.note.empty() ? note_of_now() : options.note, options.rate_mib << 20},
                            on_progress);
  if (size) {
    fs::rename(aside, path, failed);
    if (failed) size = refused("cannot create " + path.string() + ": " + failed.message());
  }
  if (!size) {
    fs::remove(aside, failed);
    return size;
  }
  if (auto r = sync_directory(path.has_parent_path() ? path.parent_path() : fs::path{"."}); !r)
    return r.error();
  return size;
}

result<void> check_output_takes_backup() {
  if (::isatty(STDOUT_FILENO) != 1) return {};
  return refused("cannot write a backup to a terminal: redirect it to a file or a program");
}

result<std::uint64_t> copy_to_target(const backup_options& options,
                                     const std::function<void(std::uint64_t)>& on_progress) {
  if (options.to == standard) {
    if (auto r = check_output_takes_backup(); !r) return r.error();
    return write_archive(
        {options.from, STDOUT_FILENO, "standard output", note_of_now(), options.rate_mib << 20}, on_progress);
  }
  if (options.to.ends_with(file_ending)) return write_to_file(options, on_progress);
  auto size = back_up({options.from, options.to, options.rate_mib << 20}, on_progress);
  // A node can start on such a copy directly.
  if (const auto marked = size ? mark_as_restored(options.to) : result<void>{}; !marked)
    return marked.error();
  return size;
}

exit_code failed_copy(const command_context& context, const error& why) {
  const auto code = context.fail(why);
  return why.code == errc::overloaded ? exit_code::cannot_create : code;
}

void tell(std::ostream& out, bool is_json, const std::string& what, const char* where_field,
          const std::string& where, std::uint64_t size, std::chrono::nanoseconds took) {
  if (is_json) {
    boost::json::object told;
    told[where_field] = where;
    told["bytes"] = size;
    told["seconds"] = std::chrono::duration<double>(took).count();
    out << boost::json::serialize(told) << '\n';
  } else {
    out << what << ": " << with_thousands(size) << " bytes in " << human_duration(took) << '\n';
  }
  out.flush();
}

exit_code copy_store(const command_context& context, const backup_options& options) {
  const damage_guard guard{"posthorn", options.from};
  // Pages without content are left out, so that this is the most that it can be.
  work_progress progress{context.err, "MiB", size_of_store(options.from) >> 20, context.is_json};
  const auto begin = std::chrono::steady_clock::now();
  const auto size = copy_to_target(options, [&](std::uint64_t written) { progress.show(written >> 20); });
  progress.clear();
  if (!size) return failed_copy(context, size.error());
  const auto took = std::chrono::steady_clock::now() - begin;
  const bool is_piped = options.to == standard;
  tell(is_piped ? context.err : context.out, context.is_json,
       (is_piped ? "standard output" : options.to) + " is a copy of " + options.from,
       options.to.ends_with(file_ending) ? "file" : "directory", options.to, *size, took);
  return exit_code::ok;
}

std::string note_of(const cluster_copy& copy) {
  return note_of_now() + std::string{of_cluster} + (copy.gaps.empty() ? ", whole" : ", partial");
}

result<void> write_note(const fs::path& directory, const cluster_copy& copy) {
  auto text = "posthorn backup " + note_of(copy) + '\n';
  for (const auto& gap : copy.gaps) text += printable(gap) + '\n';
  const auto path = directory / note_file;
  const descriptor file{::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)};
  if (file.get() < 0) return from_errno("cannot create " + path.string());
  return write_synced(file.get(), std::as_bytes(std::span{text}), path.string());
}

// A file is made of a store, which grows in a directory beside it.
result<cluster_copy> fetch_cluster(const command_context& context, const backup_options& options,
                                   const std::function<void(std::uint64_t)>& on_progress) {
  if (options.to.empty()) return refused("the target is empty: name a directory, NAME.posthorn or -");
  const bool is_file = options.to.ends_with(file_ending);
  const fs::path directory{is_file ? options.to + ".parts" : options.to};
  std::error_code failed;
  if (fs::exists(is_file ? fs::path{options.to} : directory / "data.mdb", failed))
    return refused("there is already a backup or a store in " + options.to + ": choose another name");
  const auto note = [&](const cluster_copy& copy) {
    if (is_file) return result<void>{};
    // A node can start on the directory directly.
    if (auto marked = mark_as_restored(directory); !marked) return marked;
    return write_note(directory, copy);
  };
  auto copy = back_up_cluster({context.access, directory, options.rate_mib << 20, options.takes_gaps, note},
                              on_progress);
  if (!copy && copy.error().code == errc::overloaded) {
    copy = overloaded("not enough disk space for the backup in " + directory.string() +
                      ": free some space, or choose another disk (" + copy.error().text + ')');
  }
  if (copy && is_file) {
    const auto written = write_to_file({directory, options.to, options.rate_mib, false, note_of(*copy)}, {});
    if (!written) copy = written.error();
    for (const auto* name : {"data.mdb", "lock.mdb"}) fs::remove(directory / name, failed);
    remove_segments(directory);
  }
  if (is_file) fs::remove(directory, failed);
  return copy;
}

// The stream is made of a store, which grows in a temporary directory. `size` becomes that of the stream.
result<cluster_copy> pipe_cluster(const command_context& context, backup_options options,
                                  const std::function<void(std::uint64_t)>& on_progress,
                                  std::uint64_t& size) {
  if (auto r = check_output_takes_backup(); !r) return r.error();
  const auto directory = temporary_directory::make();
  if (!directory) return directory.error();
  options.to = (*directory)->path();
  auto copy = fetch_cluster(context, options, on_progress);
  if (!copy && copy.error().code == errc::overloaded)
    return overloaded(copy.error().text + "; TMPDIR chooses the directory");
  if (!copy) return copy;
  const auto written =
      write_archive({options.to, STDOUT_FILENO, "standard output", note_of(*copy), options.rate_mib << 20});
  if (!written) return written.error();
  size = *written;
  return copy;
}

exit_code copy_cluster(const command_context& context, const backup_options& options) {
  work_progress progress{context.err, "MiB", 0, context.is_json};
  const auto begin = std::chrono::steady_clock::now();
  const auto on_progress = [&](std::uint64_t fetched) { progress.show(fetched >> 20); };
  const bool is_piped = options.to == standard;
  std::uint64_t size = 0;
  const auto copy = is_piped ? pipe_cluster(context, options, on_progress, size)
                             : fetch_cluster(context, options, on_progress);
  progress.clear();
  if (!copy) return failed_copy(context, copy.error());
  const auto took = std::chrono::steady_clock::now() - begin;
  const bool is_file = is_piped || options.to.ends_with(file_ending);
  auto& out = is_piped ? context.err : context.out;
  std::error_code unknown;
  if (!is_piped) size = is_file ? fs::file_size(options.to, unknown) : size_of_store(options.to);
  for (const auto& gap : copy->gaps)
    context.err << "posthorn: the backup is partial: " << printable(gap) << '\n';
  if (!context.is_json) {
    tell(out, false,
         (is_piped ? "standard output" : options.to) + " is a " + (copy->gaps.empty() ? "whole" : "partial") +
             " backup of the cluster",
         "", options.to, size, took);
    out << "nodes " << copy->node_count << ", groups " << copy->group_count << ", messages "
        << with_thousands(copy->message_count) << "; snapshots taken within " << copy->spread.count()
        << " ms\n";
    return exit_code::ok;
  }
  out << boost::json::serialize(
             boost::json::object{{is_file ? "file" : "directory", options.to},
                                 {"bytes", size},
                                 {"seconds", std::chrono::duration<double>(took).count()},
                                 {"nodes", copy->node_count},
                                 {"groups", copy->group_count},
                                 {"messages", copy->message_count},
                                 {"moments_within_ms", copy->spread.count()},
                                 {"missing", boost::json::array(copy->gaps.begin(), copy->gaps.end())}})
      << '\n';
  return exit_code::ok;
}

// A pipe has none: it can be read only once.
std::string first_line_of(const fs::path& file) {
  std::array<char, 256> line{};
  if (std::error_code unknown; fs::is_regular_file(file, unknown))
    std::ifstream{file}.get(line.data(), static_cast<std::streamsize>(line.size()));
  return line.data();
}

// A node would take what is left of another store for its own. The backup of a cluster wants nothing at all beside it.
result<void> check_place_for_store(const fs::path& directory, bool has_to_be_empty) {
  std::error_code failed;
  if (fs::exists(directory / "data.mdb", failed))
    return refused("there is already a store in " + directory.string() + ": choose another directory");
  constexpr std::array harmless{"lost+found", "data.mdb.copying", "recent.log", partitions_folder};
  constexpr std::array of_node{"cluster", "cluster-choice", "next-store"};
  for (fs::directory_iterator one{directory, failed}; !failed && one != fs::directory_iterator{};
       one.increment(failed)) {
    const auto name = one->path().filename().string();
    const auto is_among = [&](const auto& names) {
      return std::find(names.begin(), names.end(), name) != names.end();
    };
    if (is_among(of_node) || (has_to_be_empty && !is_among(harmless)))
      return refused(directory.string() + " is not empty, it contains '" + name +
                     "': choose a new or an empty directory");
  }
  return {};
}

exit_code restore_store(const command_context& context, const backup_options& options) {
  std::error_code failed;
  const bool is_directory = fs::is_directory(options.from, failed);
  const auto note = first_line_of(is_directory ? fs::path{options.from} / note_file : fs::path{options.from});
  const bool is_of_cluster = note.find(of_cluster) != std::string::npos;
  if (auto r = check_place_for_store(options.to, is_of_cluster); !r) return context.fail(r.error());
  if (is_of_cluster && note.ends_with("partial"))
    context.err << "posthorn: " << printable(options.from)
                << " was made with --partial, and lacks the data that was unreachable\n";
  // A copy that is a directory is one of a store: it is copied again.
  if (is_directory) return copy_store(context, options);
  const bool is_piped = options.from == standard;
  const descriptor file{is_piped ? ::dup(STDIN_FILENO) : ::open(options.from.c_str(), O_RDONLY | O_CLOEXEC)};
  if (file.get() < 0) return context.fail(from_errno("cannot open " + options.from));
  const auto total = is_piped ? 0 : fs::file_size(options.from, failed);
  work_progress progress{context.err, "MiB", failed ? 0 : total >> 20, context.is_json};
  const auto begin = std::chrono::steady_clock::now();
  const auto name = is_piped ? "standard input" : options.from;
  const auto done =
      restore_archive(file.get(), name, options.to, [&](std::uint64_t read) { progress.show(read >> 20); });
  progress.clear();
  if (!done) return failed_copy(context, done.error());
  if (const auto marked = mark_as_restored(options.to); !marked) return failed_copy(context, marked.error());
  tell(context.out, context.is_json, options.to + " was restored from " + name + ' ' + done->note,
       "directory", options.to, done->size, std::chrono::steady_clock::now() - begin);
  if (!context.is_json)
    context.out << "start a node on it: posthornd --data-dir " << options.to
                << "\nits links and schedules wait for `posthorn activate`\n"
                << std::flush;
  return exit_code::ok;
}

exit_code shrink_store(const command_context& context, const std::string& directory) {
  const damage_guard guard{"posthorn", directory};
  const auto before = size_of_data_file(directory);
  work_progress progress{context.err, "MiB", before >> 20, context.is_json};
  const auto begin = std::chrono::steady_clock::now();
  const auto size = compact_store(directory, [&](std::uint64_t written) { progress.show(written >> 20); });
  progress.clear();
  if (!size) return failed_copy(context, size.error());
  tell(context.out, context.is_json, directory + " was compacted from " + with_thousands(before) + " bytes",
       "directory", directory, *size, std::chrono::steady_clock::now() - begin);
  return exit_code::ok;
}

}  // namespace

void add_backup(CLI::App& app, command_context& context) {
  const auto rate = [](CLI::App& command, backup_options& options) {
    command.add_option("--rate", options.rate_mib, "MiB per second (64; 0: no limit)")
        ->check(CLI::Range(std::uint64_t{0}, std::uint64_t{1} << 30))
        ->option_text("N");
  };
  auto* copy = app.add_subcommand("backup", "Back up a running node or a whole cluster");
  const auto options = std::make_shared<backup_options>();
  auto* from = copy->add_option("DATA_DIR", options->from, "The node's data directory")->option_text(" ");
  auto* to = copy->add_option("TARGET", options->to, "New directory, NAME.posthorn, or - (standard output)")
                 ->option_text(" ");
  auto* cluster =
      copy->add_option("--cluster", options->to, "Back up the whole cluster through the node at --url")
          ->option_text("TARGET")
          ->excludes(from);
  copy->add_flag("--partial", options->takes_gaps, "With --cluster: skip data that is unreachable")
      ->needs(cluster)
      ->option_text(" ");
  rate(*copy, *options);
  copy->callback([&context, options, from, to, cluster] {
    const bool is_of_cluster = cluster->count() != 0;
    if (!is_of_cluster && to->count() == 0)
      throw CLI::RequiredError{(from->count() == 0 ? from : to)->get_name()};
    context.action = [&context, options, is_of_cluster] {
      return is_of_cluster ? copy_cluster(context, *options) : copy_store(context, *options);
    };
  });

  auto* restore = app.add_subcommand("restore", "Restore a backup into a new data directory");
  const auto back = std::make_shared<backup_options>();
  back->rate_mib = 0;
  restore->add_option("COPY", back->from, "The backup; -: standard input")->required()->option_text(" ");
  restore->add_option("DATA_DIR", back->to, "Target directory; must not contain a store")
      ->required()
      ->option_text(" ");
  restore->callback(
      [&context, back] { context.action = [&context, back] { return restore_store(context, *back); }; });

  auto* activate = app.add_subcommand(
      "activate", "Start the links and schedules of a restored copy, once the original has stopped");
  activate->fallthrough();
  activate->callback([&context] {
    context.action = [&context] {
      return order(context, "POST", "/api/activate", std::nullopt, "links and schedules are active");
    };
  });

  auto* compact = app.add_subcommand("compact", "Shrink the store file of a stopped node");
  const auto directory = std::make_shared<std::string>();
  compact->add_option("DATA_DIR", *directory, "The data directory of a stopped node")
      ->required()
      ->option_text(" ");
  compact->callback([&context, directory] {
    context.action = [&context, directory] { return shrink_store(context, *directory); };
  });
}

}  // namespace posthorn
