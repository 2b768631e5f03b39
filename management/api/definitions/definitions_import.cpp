#include "management/api/definitions/definitions_import.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/definitions/topology_definitions.hpp"
#include "access/definitions/unlimited_queues.hpp"
#include "access/replica_count.hpp"
#include "access/topology_rules.hpp"
#include "base/readable_text.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/api/core/running_imports.hpp"
#include "management/api/definitions/link_author.hpp"
#include "management/views/administration.hpp"
#include "management/views/json_body.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace {

// One file writes no more lines to the log.
constexpr std::size_t logged_max = 100;

void append(std::vector<std::string>& to, std::vector<std::string> more) {
  to.insert(to.end(), std::make_move_iterator(more.begin()), std::make_move_iterator(more.end()));
}

// Returns an empty text if the entry has no such field.
std::string text_of_entry(const boost::json::value& entry, std::string_view field) {
  return entry.is_object() ? text_in(entry.get_object(), field).value_or("") : "";
}

// A Kafka topic shares its name with exchanges, but a binding from it is a feed, which ignores its key. So a file and
// the node have to agree on which names are topics.
class topic_names {
public:
  // Takes the commands of one virtual host in their order. Returns why this one has to be left out.
  [[nodiscard]] std::optional<std::string> conflict_of(const topology_command& command, const topology& now) {
    if (const auto* const exchange = std::get_if<declare_exchange>(&command)) {
      is_topic_in_file_.try_emplace(exchange->name, kafka::declares_topic(*exchange));
      return conflict_about(exchange->name, now);
    }
    const auto* const binding = std::get_if<bind>(&command);
    if (binding == nullptr) return std::nullopt;
    if (auto why = conflict_about(binding->source, now)) return why;
    const bool names_target =
        binding->kind == destination_kind::exchange && is_topic_in_file_.contains(binding->destination);
    return names_target ? conflict_about(binding->destination, now) : std::nullopt;
  }

private:
  [[nodiscard]] std::optional<std::string> conflict_about(const std::string& name,
                                                          const topology& now) const {
    const auto* const present = now.find_exchange(name);
    const auto in_file = is_topic_in_file_.find(name);
    const bool means_topic = in_file != is_topic_in_file_.end() && in_file->second;
    if (present == nullptr || static_cast<bool>(present->topic) == means_topic) return std::nullopt;
    const auto quoted = in_quotes(shortened(name));
    if (means_topic) return quoted + " is an exchange here, and a Kafka topic in the file";
    return quoted +
           " is a Kafka topic here, but not in the file, and a binding from a topic forwards all its "
           "records, whatever its key";
  }

  std::map<std::string, bool> is_topic_in_file_;
};

// The import of one file, from its first step to its answer.
class file_import : public std::enable_shared_from_this<file_import> {
public:
  using answer_function = std::function<void(const result<import_report>&)>;

  file_import(administration& node, definitions file, std::optional<std::string> vhost, std::string_view user,
              answer_function answer, std::shared_ptr<import_progress> progress)
      : node_{node},
        file_{std::move(file)},
        vhost_{std::move(vhost)},
        author_{new_link_author(user)},
        topology_{topology_of(file_, vhost_)},
        answer_{std::move(answer)},
        progress_{progress ? std::move(progress) : std::make_shared<import_progress>()} {
    report_ = std::exchange(file_.report, {});
    append(report_.left_out, std::exchange(topology_.report.left_out, {}));
    append(report_.warnings, std::exchange(topology_.report.warnings, {}));
  }

  void begin(const access_registry& now) {
    if (node_.is_in_cluster()) warn_as_cluster();
    leave_out_unknown_vhosts(now);
    keep_classic_queues(now);
    added_count_ = import_unlimited_queues(file_, vhost_, now, report_);
    progress_->total = rule_count();
    for (const auto& [vhost, commands] : topology_.commands) progress_->total += commands.size();
    if (rule_count() == 0 && topology_.commands.empty() && !report_.left_out.empty()) {
      return answer_(refused("nothing in the file can be used: " + told(report_.left_out)));
    }
    hash_next(0);
  }

private:
  [[nodiscard]] std::size_t rule_count() const {
    return file_.users.size() + file_.vhosts.size() + file_.permissions.size() +
           file_.topic_permissions.size() + file_.policies.size() + file_.parameters.size() +
           file_.global_parameters.size() + file_.services.size() + file_.builtins.size();
  }

  static std::string told(const std::vector<std::string>& texts) {
    constexpr std::size_t told_max = 5;
    std::string out;
    for (std::size_t i = 0; i < std::min(told_max, texts.size()); ++i) out += (i == 0 ? "" : "; ") + texts[i];
    if (texts.size() > told_max) out += "; and " + std::to_string(texts.size() - told_max) + " more";
    return out;
  }

  // The reader of the file assumes a standalone node.
  void warn_as_cluster() {
    std::erase_if(report_.warnings, [](const std::string& text) {
      return text.find(" does nothing on a standalone node") != std::string::npos;
    });
    for (const auto& each : file_.policies) {
      const auto checked = checked_for_cluster({each.value, {}});
      const auto start =
          "policy '" + shortened(each.value.name) + "' in vhost '" + shortened(each.vhost) + "': ";
      for (const auto& text : checked ? checked->warnings : std::vector{checked.error().text})
        report_.warnings.push_back(start + text.substr(text.rfind('\n') + 1));
    }
  }

  void leave_out_unknown_vhosts(const access_registry& now) {
    std::set<std::string_view> in_file;
    for (const auto& each : file_.vhosts) in_file.insert(each.name);
    std::erase_if(topology_.commands, [&](const auto& of_vhost) {
      const auto& [name, commands] = of_vhost;
      if (in_file.contains(name) || now.find_vhost(name)) return false;
      report_.left_out.push_back("there is no virtual host '" + shortened(name) + "', which " +
                                 std::to_string(commands.size()) +
                                 " exchanges, queues and bindings of the file belong to: add it first");
      return true;
    });
  }

  // A queue of the type "classic" gets that as an argument where the default type would replace it.
  void keep_classic_queues(const access_registry& now) {
    std::set<std::pair<std::string, std::string>> classic;
    for (const auto& each : file_.queues) {
      if (text_of_entry(each, "type") == "classic")
        classic.emplace(vhost_.value_or(text_of_entry(each, "vhost")), text_of_entry(each, "name"));
    }
    const auto has_other_default = [](const virtual_host& one) {
      return one.default_queue_type.value_or("classic") != "classic";
    };
    vhost_entry as_classic;
    as_classic.what.default_queue_type = "classic";
    for (auto& [vhost, commands] : topology_.commands) {
      const auto present = now.find_vhost(vhost);
      const auto imported = std::ranges::find(file_.vhosts, vhost, &virtual_host::name);
      if (!(present && has_other_default(present->what)) &&
          !(imported != file_.vhosts.end() && has_other_default(*imported)))
        continue;
      for (auto& command : commands) {
        auto* const queue = std::get_if<declare_queue>(&command);
        if (queue != nullptr && classic.contains({vhost, utf8_text(queue->name)}))
          *queue = with_default_type(std::move(*queue), &as_classic);
      }
    }
  }

  // Hashes one password after the other, then goes on with the whole file.
  void hash_next(std::size_t from) {
    auto& users = file_.users;
    for (auto i = from; i < users.size(); ++i) {
      if (!users[i].password) continue;
      auto password = std::move(*std::exchange(users[i].password, std::nullopt));
      node_.hash(std::move(password), std::nullopt,
                 [self = shared_from_this(), i](result<password_hash> made) {
                   if (!made) return self->answer_(made.error());
                   self->file_.users[i].value.password = std::move(*made);
                   self->progress_->done = i + 1;
                   self->hash_next(i + 1);
                 });
      return;
    }
    apply_rules();
  }

  void apply_rules() {
    const auto self = shared_from_this();
    const auto left_out = std::make_shared<import_report>();
    node_.change(import_definitions{{self, &file_}, left_out, topology_.commands.empty(), author_},
                 [self, left_out](const result<access_answer>& done) {
                   if (!done) return self->answer_(done.error());
                   self->report_.taken += left_out->taken - std::min(left_out->taken, self->added_count_);
                   append(self->report_.left_out, std::move(left_out->left_out));
                   append(self->report_.warnings, std::move(left_out->warnings));
                   self->progress_->done = self->rule_count();
                   self->declare();
                 });
  }

  // Declares one portion after the other, so that the progress is that of what is durable.
  void declare() {
    constexpr std::size_t portion_max = 2000;
    imported_topology portion;
    std::size_t count = 0;
    while (count < portion_max && !topology_.commands.empty()) {
      auto& [vhost, commands] = *topology_.commands.begin();
      auto& next = portion.commands[vhost];
      const auto now = node_.present_topology(vhost);
      while (count < portion_max && declared_ < commands.size()) {
        auto& command = commands[declared_++];
        // It is not kept for exports, where it would be read as a feed.
        if (const auto why = now ? topics_.conflict_of(command, *now) : std::nullopt) {
          report_.left_out.push_back(described(command) + " in virtual host '" + shortened(vhost) +
                                     "': " + *why);
          ++progress_->done;
          continue;
        }
        next.push_back(std::move(command));
        ++count;
      }
      if (declared_ < commands.size()) break;
      declared_ = 0;
      topics_ = {};
      topology_.commands.erase(topology_.commands.begin());
    }
    if (count == 0) return keep(refused_);
    report_.taken += count;
    node_.import_topology(std::move(portion), [self = shared_from_this(),
                                               count](const result<std::vector<refused_declaration>>& done) {
      if (!done) return self->answer_(done.error());
      self->refused_.insert(self->refused_.end(), done->begin(), done->end());
      self->progress_->done += count;
      self->declare();
    });
  }

  // Keeps what was refused: another broker may be able to declare it, so an export gives it back.
  void keep(const std::vector<refused_declaration>& refused) {
    if (refused.empty()) return finish();
    report_.taken -= std::min(report_.taken, refused.size());
    std::set<std::pair<std::string, std::string>> names;
    for (const auto& [vhost, what, why] : refused) {
      report_.left_out.push_back(what + " in virtual host '" + shortened(vhost) + "': " + why);
      names.emplace(vhost, what);
    }
    node_.change(keep_unread{entries_of(file_, vhost_, names)},
                 [self = shared_from_this()](const auto& kept) {
                   if (!kept) self->report_.warnings.push_back(kept.error().text);
                   self->finish();
                 });
  }

  void finish() {
    std::size_t count = 0;
    for (const auto* texts : {&report_.left_out, &report_.warnings}) {
      for (const auto& text : *texts) {
        if (++count <= logged_max) node_.warn("import of definitions: " + text);
      }
    }
    if (count > logged_max) {
      node_.warn("import of definitions: " + std::to_string(count - logged_max) +
                 " more, which are listed in the response");
    }
    answer_(std::move(report_));
  }

  administration& node_;
  definitions file_;
  std::optional<std::string> vhost_;
  link_author author_;
  imported_topology topology_;
  import_report report_;
  answer_function answer_;
  const std::shared_ptr<import_progress> progress_;
  std::size_t added_count_ = 0;  // parameters that are not entries of the file
  std::size_t declared_ = 0;     // commands of the first virtual host in `topology_` that are handed over
  topic_names topics_;           // of that virtual host
  std::vector<refused_declaration> refused_;
};

}  // namespace

void import_file(administration& node, std::string_view octets, std::optional<std::string> vhost,
                 std::string_view user, std::function<void(const result<import_report>&)> answer,
                 std::shared_ptr<import_progress> progress) {
  const auto now = node.access();
  if (!now) return answer(overloaded("the node is starting: try again when /healthz says ok"));
  auto file = definitions_of(octets, vhost);
  if (!file) return answer(file.error());
  if (const auto count = remove_mqtt_queues(*file); count != 0) {
    file->report.warnings.push_back(
        "queues of MQTT sessions are not imported, because their clients create them: the file has " +
        std::to_string(count));
  }
  std::make_shared<file_import>(node, std::move(*file), std::move(vhost), user, std::move(answer),
                                std::move(progress))
      ->begin(*now);
}

std::size_t remove_mqtt_queues(definitions& from) {
  const auto remove = [](boost::json::array& entries, std::string_view field) {
    const auto* const end =
        std::remove_if(entries.begin(), entries.end(), [&](const boost::json::value& entry) {
          const auto name = text_of_entry(entry, field);
          return (name.starts_with("mqtt-subscription-") || name.starts_with("mqtt-share-")) &&
                 text_of_entry(entry, "destination_type") != "exchange";
        });
    const auto count = static_cast<std::size_t>(entries.end() - end);
    entries.erase(end, entries.end());
    return count;
  };
  remove(from.bindings, "destination");
  return remove(from.queues, "name");
}

}  // namespace posthorn::http
