// posthorn backup: copies the store of a node, which may run meanwhile, into a directory, a file or a pipe.
// posthorn restore: makes a data directory of such a copy.
// posthorn compact: puts such a copy, which has no free pages, in the place of the store.
#include "persist/backup.hpp"
#include "gateway/version.hpp"
#include "node/commands/command.hpp"
#include "node/commands/human_time.hpp"
#include "node/commands/text_table.hpp"
#include "node/commands/work_progress.hpp"
#include "persist/archive.hpp"
#include "persist/compaction.hpp"
#include "persist/damage_guard.hpp"
#include "persist/file_system.hpp"
#include "persist/store_copy.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <fcntl.h>
#include <unistd.h>

#include <chrono>
#include <ctime>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>

namespace posthorn {
namespace {

namespace fs = std::filesystem;

// A target with this ending is one file, and any other is a directory.
constexpr std::string_view file_ending = ".posthorn";
constexpr std::string_view standard = "-";

struct backup_options {
  std::string from, to;
  std::uint64_t rate_mib = 64;
};

std::uint64_t size_of_store(const fs::path& directory) {
  std::error_code failed;
  const auto size = fs::file_size(directory / "data.mdb", failed);
  return failed ? 0 : size;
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
  if (fs::exists(path, failed)) return refused(path.string() + " is there already; choose another name");
  const descriptor file{::open(aside.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640)};
  if (file.get() < 0) return from_errno("cannot make " + aside.string());
  auto size = write_archive({options.from, file.get(), path.string(), note_of_now(), options.rate_mib << 20},
                            on_progress);
  if (size) {
    fs::rename(aside, path, failed);
    if (failed) size = refused("cannot make " + path.string() + ": " + failed.message());
  }
  if (!size) {
    fs::remove(aside, failed);
    return size;
  }
  if (auto r = sync_directory(path.has_parent_path() ? path.parent_path() : fs::path{"."}); !r)
    return r.error();
  return size;
}

result<std::uint64_t> copy_to_target(const backup_options& options,
                                     const std::function<void(std::uint64_t)>& on_progress) {
  if (options.to == standard) {
    if (::isatty(STDOUT_FILENO) == 1)
      return refused("a backup is nothing for a terminal: send it to a program or a file");
    return write_archive(
        {options.from, STDOUT_FILENO, "standard output", note_of_now(), options.rate_mib << 20}, on_progress);
  }
  if (options.to.ends_with(file_ending)) return write_to_file(options, on_progress);
  return back_up({options.from, options.to, options.rate_mib << 20}, on_progress);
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

exit_code restore_store(const command_context& context, const backup_options& options) {
  std::error_code failed;
  if (fs::is_directory(options.from, failed)) {
    // A copy that is a directory is one of a store: it is copied again.
    if (fs::exists(fs::path{options.to} / "data.mdb", failed)) {
      return context.fail(
          refused("there is a store in " + options.to + " already, and it stays: choose another directory"));
    }
    return copy_store(context, options);
  }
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
  tell(context.out, context.is_json, options.to + " is the store of " + name + ' ' + done->note, "directory",
       options.to, done->size, std::chrono::steady_clock::now() - begin);
  if (!context.is_json)
    context.out << "start a node on it: posthornd --data-dir " << options.to << '\n' << std::flush;
  return exit_code::ok;
}

exit_code shrink_store(const command_context& context, const std::string& directory) {
  const damage_guard guard{"posthorn", directory};
  const auto before = size_of_store(directory);
  work_progress progress{context.err, "MiB", before >> 20, context.is_json};
  const auto begin = std::chrono::steady_clock::now();
  const auto size = compact_store(directory, [&](std::uint64_t written) { progress.show(written >> 20); });
  progress.clear();
  if (!size) return failed_copy(context, size.error());
  tell(context.out, context.is_json, directory + " had " + with_thousands(before) + " bytes, and is compact",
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
  auto* copy = app.add_subcommand("backup", "Copy the store of a node, which may be running");
  const auto options = std::make_shared<backup_options>();
  copy->add_option("DATA_DIR", options->from, "The node's data directory")->required()->option_text(" ");
  copy->add_option("TARGET", options->to, "A new directory, NAME.posthorn, or -")
      ->required()
      ->option_text(" ");
  rate(*copy, *options);
  copy->callback([&context, options] {
    context.action = [&context, options] { return copy_store(context, *options); };
  });

  auto* restore = app.add_subcommand("restore", "Make a data directory of a copy");
  const auto back = std::make_shared<backup_options>();
  back->rate_mib = 0;
  restore->add_option("COPY", back->from, "What backup made; -: standard input")
      ->required()
      ->option_text(" ");
  restore->add_option("DATA_DIR", back->to, "Becomes a data directory; holds no store yet")
      ->required()
      ->option_text(" ");
  restore->callback(
      [&context, back] { context.action = [&context, back] { return restore_store(context, *back); }; });

  auto* compact = app.add_subcommand("compact", "Shrink the file of a store that no node is using");
  const auto directory = std::make_shared<std::string>();
  compact->add_option("DATA_DIR", *directory, "The data directory of a stopped node")
      ->required()
      ->option_text(" ");
  compact->callback([&context, directory] {
    context.action = [&context, directory] { return shrink_store(context, *directory); };
  });
}

}  // namespace posthorn
