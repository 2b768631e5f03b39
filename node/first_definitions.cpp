#include "node/first_definitions.hpp"

#include "access/directory_admin.hpp"
#include "access/links/vhost_links.hpp"
#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "broker/catalog/pending_definitions.hpp"
#include "management/api/definitions/definitions_import.hpp"
#include "node/first_start.hpp"
#include "node/private_file.hpp"

#include <algorithm>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

// Waits for the answer of a function that gives it to a callback on another thread.
template <class Answer, class Ask>
result<Answer> answer_of(Ask ask) {
  const auto promise = std::make_shared<std::promise<result<Answer>>>();
  auto answered = promise->get_future();
  ask([promise](result<Answer> answer) { promise->set_value(std::move(answer)); });
  return answered.get();
}

result<void> make_first_user(const settings& chosen, http::administration& node) {
  auto first = first_user_of(chosen);
  if (!first) return first.error();
  auto password = answer_of<password_hash>(
      [&](auto answer) { node.hash(std::move(first->password), std::nullopt, answer); });
  if (!password) return password.error();
  const std::vector<access_command> commands{
      put_user{first->name, std::move(*password), std::vector<std::string>{"administrator"},
               put_user::when::if_new},
      put_permissions{first->name, first->vhost, {".*", ".*", ".*"}}};
  for (const auto& command : commands) {
    const auto done = answer_of<access_answer>([&](auto answer) { node.change(command, answer); });
    // Another node of a new cluster may have made the same user meanwhile.
    const bool is_made =
        std::holds_alternative<put_user>(command) && node.access()->users().find(first->name);
    if (!done && !is_made) return done.error();
  }
  return {};
}

// A folder stands for its files *.json, in the order of their names. Hidden entries are those of Kubernetes.
result<std::vector<std::filesystem::path>> files_of_definitions(const std::filesystem::path& given,
                                                                node_log& log) {
  std::error_code failure;
  if (!std::filesystem::is_directory(given, failure)) return std::vector{given};
  std::vector<std::filesystem::path> out;
  for (std::filesystem::directory_iterator at{given, failure}, end; !failure && at != end;
       at.increment(failure)) {
    const auto& path = at->path();
    if (path.filename().string().starts_with('.')) continue;
    if (path.extension() == ".json") {
      out.push_back(path);
    } else {
      log.write(log_level::warning, "access.definitions: only *.json files are read",
                {{"ignored", path.string()}});
    }
  }
  if (failure) return refused("access.definitions: cannot read " + given.string() + ": " + failure.message());
  std::sort(out.begin(), out.end());
  return out;
}

// One file may grant a right that a later one restricts, so the later ones are checked before the first is imported.
result<void> check_later_files(const std::vector<std::filesystem::path>& files) {
  for (std::size_t i = 1; i < files.size(); ++i) {
    const auto bytes = whole_input(files[i].string());
    if (!bytes) return refused("access.definitions: " + bytes.error().text);
    if (const auto read = definitions_of(*bytes); !read)
      return refused("access.definitions: " + files[i].string() + ": " + read.error().text);
  }
  return {};
}

// An import of 0.5.0 kept a topic permission that it could not read only for exports, and left its user unrestricted.
// An empty pattern takes the place of each invalid one.
void apply_skipped_topic_permissions(http::administration& node, node_log& log) {
  const auto access = node.access();
  const auto unread = access->exported().unread;
  const auto* const skipped = unread.if_contains("topic_permissions");
  if (skipped == nullptr || !skipped->is_array()) return;
  for (const auto& entry : skipped->get_array()) {
    const std::string name{text_at(entry, "user")}, vhost{text_at(entry, "vhost")},
        exchange{text_at(entry, "exchange")};
    if (!access->users().find(name) || !access->find_vhost(vhost) ||
        access->users().permissions(name, vhost)->has_topics(exchange))
      continue;
    const auto valid_pattern = [&](std::string_view field) {
      const std::string given{text_at(entry, field)};
      return vhost_permissions{name, vhost}.set(exchange, {given, given}) ? given : std::string{};
    };
    const put_topic_permissions command{
        name, vhost, exchange, {valid_pattern("write"), valid_pattern("read")}};
    const auto done = answer_of<access_answer>([&](auto answer) { node.change(command, answer); });
    log.write(log_level::warning,
              "an earlier import skipped the topic permission of user " + in_quotes(name) + " on exchange " +
                  in_quotes(exchange) + ", " +
                  (done ? "whose invalid patterns now grant nothing"
                        : "and the user is still unrestricted (" + done.error().text + ")") +
                  ": set it with `posthorn permissions set-topic`",
              {{"vhost", vhost},
               {"write", std::string{text_at(entry, "write")}},
               {"read", std::string{text_at(entry, "read")}}});
  }
}

void log_inactive_links(const access_registry& access, node_log& log) {
  for (const auto& vhost : access.vhosts()) {
    for (const auto& link : inactive_links_of(*vhost))
      log.write(log_level::warning, link + " is inactive until it is set again",
                {{"vhost", vhost->what.name}});
  }
}

}  // namespace

bool first_definitions::are_pending(const access_registry& access) {
  const auto& all = access.global_parameters();
  return std::any_of(all.begin(), all.end(),
                     [](const auto& one) { return text_at(one, "name") == pending_definitions_parameter; });
}

result<first_definitions> first_definitions::prepare(const settings& chosen, bool has_changed_store) {
  const auto& directory = chosen.node_data_dir;
  auto mark = directory / first_start_file;
  std::error_code ignored;
  if (chosen.access_definitions && !has_changed_store &&
      !std::filesystem::exists(directory / "data.mdb", ignored)) {
    if (auto written = write_private_file(mark, "access.definitions is not in the store yet\n"); !written) {
      return written.error();
    }
  }
  const bool is_first = std::filesystem::exists(mark, ignored);
  return first_definitions{chosen, std::move(mark), is_first};
}

result<void> first_definitions::load(http::administration& node, node_log& log, bool is_member) const {
  const auto& given = settings_.access_definitions;
  // Another member may finish the import at any time, and its clients may then change the definitions.
  const auto is_first = [&] { return (is_first_ && !is_member) || are_pending(*node.access()); };
  const auto is_due = [&] {
    return is_first() || settings_.access_definitions_at == definitions_time::each_start;
  };
  result<std::vector<std::filesystem::path>> files = std::vector<std::filesystem::path>{};
  bool is_skipped = given && !is_due();
  if (given && !is_skipped) files = files_of_definitions(*given, log);
  if (!files) return files.error();
  if (auto checked = check_later_files(*files); !checked) return checked;
  for (const auto& file : *files) {
    const auto octets = whole_input(file.string());
    if (!octets) return refused("access.definitions: " + octets.error().text);
    is_skipped = !is_due();
    if (is_skipped) break;
    const auto taken = answer_of<import_report>([&](auto answer) {
      http::import_file(node, *octets, std::nullopt, directory_admin_name, std::move(answer));
    });
    // A member that ended for lack of a majority would be missing from that majority.
    if (!taken && !is_first() && settings_.cluster_listen && taken.error().code != errc::refused) {
      log.write(log_level::warning, "access.definitions is skipped at this start: " + taken.error().text);
      return {};
    }
    if (!taken)
      return error{taken.error().code, "access.definitions: " + file.string() + ": " + taken.error().text};
    log.write(log_level::info, "access.definitions is imported", {{"file", file.string()}});
  }
  if (is_skipped) {
    log.write(log_level::info,
              std::string{"access.definitions is not imported: it applies only to the first start of "} +
                  (is_member ? "a cluster whose founder has the setting" : "a node"));
  }
  apply_skipped_topic_permissions(node, log);
  log_inactive_links(*node.access(), log);
  if (is_first() && (given || is_first_)) {
    if (auto ended = end_first_start(node); !ended) return ended;
  }
  if (!is_first_) return {};
  std::error_code failure;
  std::filesystem::remove(mark_, failure);
  if (failure) return refused("cannot remove " + mark_.string() + ": " + failure.message());
  return {};
}

result<void> first_definitions::end_first_start(http::administration& node) const {
  if (node.access()->users().size() == 0) {
    if (auto made = make_first_user(settings_, node); !made) return made;
  }
  const put_parameter removal{std::nullopt, {}, std::string{pending_definitions_parameter}, std::nullopt};
  const auto done = answer_of<access_answer>([&](auto answer) { node.change(removal, answer); });
  // Another member may have removed the parameter meanwhile.
  if (!done && are_pending(*node.access())) return done.error();
  return {};
}

}  // namespace posthorn
