#include "broker/telemetry/node_events.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"

#include <fstream>
#include <system_error>

namespace posthorn {
namespace {

constexpr const char* last_error_file = "last-error.txt";
constexpr std::size_t event_text_max = 400;

std::string end_of_last_run(const node_context& node, const std::filesystem::path& data_directory) {
  if (std::ifstream left{data_directory / last_error_file}) {
    std::string what;
    std::getline(left, what);
    std::error_code ignored;
    std::filesystem::remove(data_directory / last_error_file, ignored);
    return "the previous run ended with an error: " + (what.empty() ? "see its log" : what);
  }
  const auto before = node.store.read_events(UINT64_MAX, events_max);
  if (!before) return {};
  const std::string crash =
      "the previous run ended without a clean shutdown: a kill, a crash or a power failure";
  for (const auto& event : *before) {
    if (event.kind == "node_stopped") return "the previous run was stopped " + event.reason;
    if (event.kind == "node_started") return crash;
  }
  // A stop would be among the newest events, while a start may have been crowded out.
  return before->size() == events_max ? crash : "";
}

}  // namespace

void keep_event(node_context& node, std::string_view kind, std::string_view place, std::string_view reason,
                std::string_view source) {
  if (node.simulated != nullptr) return;
  node.to_committer(record_event{{0, node.clock.date(), one_line(place.substr(0, event_text_max)),
                                  std::string{kind}, one_line(reason.substr(0, event_text_max))},
                                 std::string{source}});
}

void keep_refused_login(node_context& node, std::string_view protocol, std::string_view user,
                        std::string_view address) {
  const auto who =
      node.access->snapshot()->users().find(user) ? "user " + in_quotes(user) : "an unknown user";
  keep_event(node, "login_refused", protocol, who + " from " + std::string{address});
}

void keep_start(node_context& node, const std::filesystem::path& data_directory) {
  if (node.simulated == nullptr)
    keep_event(node, "node_started", "node", end_of_last_run(node, data_directory));
}

void leave_last_error(const std::filesystem::path& data_directory, const std::string& what) {
  using std::filesystem::perms;
  const auto path = data_directory / last_error_file;
  std::ofstream out{path};
  std::error_code ignored;
  std::filesystem::permissions(path, perms::owner_read | perms::owner_write, ignored);
  out << one_line(what) << '\n';
}

}  // namespace posthorn
