#include "cli/support/bundle_collector.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/version.hpp"
#include "cli/support/allow_lists.hpp"
#include "cli/support/machine_report.hpp"
#include "cli/support/tar_archive.hpp"
#include "net/http/compression.hpp"

#include <algorithm>
#include <cctype>
#include <chrono>
#include <cstddef>
#include <ctime>
#include <map>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

// The extension of the file selects the allow-list.
struct bundle_part {
  std::string file, path;
};

std::vector<bundle_part> bundle_parts_of_cluster() {
  const std::string page = "?page=1&page_size=500", largest = page + "&sort_reverse=true&sort=";
  return {{"problems.json", "/api/problems"},
          {"services.json", "/api/services"},
          {"workers.json", "/api/workers"},
          {"kinds.json", "/api/actors/kinds"},
          {"workflows.json", "/api/workflows"},
          {"schedules.json", "/api/schedules"},
          {"call-limits.json", "/api/call-limits"},
          {"jobs.json", "/api/jobs"},
          {"vhosts.json", "/api/vhosts"},
          {"queues.json", "/api/queues" + largest + "messages"},
          {"exchanges.json", "/api/exchanges" + page},
          {"connections.json", "/api/connections" + largest + "recv_oct"},
          {"channels.json", "/api/channels" + largest + "messages_unacknowledged"},
          {"policies.json", "/api/policies"},
          {"operator-policies.json", "/api/operator-policies"},
          {"topics.json", "/api/topics"},
          {"consumer-groups.json", "/api/consumer-groups"},
          {"transactions.json", "/api/transactions"},
          {"links.json", "/api/links"},
          {"encryption.json", "/api/keys"}};
}

// The node that gets the requests answers for itself, and forwards those for the other nodes.
std::vector<bundle_part> bundle_parts_of_node(const std::string& name, bool is_contacted) {
  const auto node = percent_encoded(name);
  const auto on_node = is_contacted ? std::string{} : "&node=" + node;
  return {{"metrics.txt", is_contacted ? "/metrics" : "/api/nodes/" + node + "/metrics"},
          {"settings.toml", is_contacted ? "/api/config/effective" : "/api/nodes/" + node + "/settings"},
          {"events.json", "/api/events?count=10000" + on_node},
          {"supervision.json", "/api/actors?depth=4&children_max=20" + on_node},
          {"history.json", "/api/health/history?step=60000" + on_node}};
}

std::string bundle_folder_of(std::size_t number, const std::string& node) {
  auto name = node.substr(0, 48);
  std::replace_if(
      name.begin(), name.end(),
      [](unsigned char one) { return std::isalnum(one) == 0 && one != '@' && one != '-' && one != '.'; },
      '_');
  return "nodes/" + std::to_string(number) + '-' + name + '/';
}

class bundle_collector {
public:
  explicit bundle_collector(const bundle_request& request) : request_{request} {}

  collected_bundle run() && {
    add_machine();
    check_login();
    const auto contacted = text_at(collect({"overview.json", "/api/overview"}), "node");
    const auto nodes = collect({"nodes.json", "/api/nodes"});
    collect_node(1, contacted, true, true);
    if (part(collect({"cluster.json", "/api/cluster"}), "clustered") != false)
      collect({"shards.json", "/api/actors/shards"});
    for (const auto& one : bundle_parts_of_cluster()) collect(one);
    std::size_t number = 1;
    for (const auto& node : nodes.is_array() ? nodes.get_array() : boost::json::array{}) {
      const auto name = text_at(node, "name");
      if (name != contacted) collect_node(++number, name, false, part(node, "running") == true);
    }
    add_manifest(contacted);
    out_.archive = http::gzipped(std::move(archive_).finish());
    return std::move(out_);
  }

private:
  static constexpr std::chrono::seconds timeout{10};
  static constexpr std::size_t size_max = std::size_t{256} << 20U;
  // The client's own errors quote the URL, which may contain a password.
  static constexpr const char* no_response = "the node is down or does not respond";

  void add(const std::string& file, std::string_view content) {
    archive_.add("posthorn-support/" + file, content, started_at_);
  }

  void add_machine() {
    add("machine.json", json_text(machine_report()) + '\n');
    if (request_.data_dir.empty()) return;
    if (const auto report = data_directory_report(request_.data_dir, request_.keeps_error_texts)) {
      add("data-directory.json", json_text(*report) + '\n');
    } else {
      missing_["data-directory.json"] = report.error().text;
    }
  }

  // A silent node would cost a timeout for each file, and a wrong password could lock the account.
  void check_login() {
    const auto answer = request_.access ? http_get(*request_.access, "/api/whoami", timeout)
                                        : result<http_answer>{request_.access.error()};
    if (!answer) {
      out_.failure = answer.error();
      skip_reason_ = no_response;
    } else if (answer->status == 401) {
      skip_reason_ = "the node rejects the login";
      out_.failure =
          refused(skip_reason_ + ": give the --user and --password of an administrator, or --data-dir");
    }
  }

  result<std::string> fetch(const bundle_part& wanted) {
    if (out_.failure) return refused(skip_reason_);
    auto answer = http_get(*request_.access, wanted.path, timeout);
    if (!answer) {
      check_login();
      return refused(out_.failure ? skip_reason_ : "the request got no complete response in time");
    }
    if (answer->status == 404) return refused("status 404: the node's release does not provide it");
    if (answer->status != 200) {
      const auto reason = text_at(parse_json(answer->body).value, "reason");
      return refused("status " + std::to_string(answer->status) + (reason.empty() ? "" : ": " + reason));
    }
    if (archive_.size() + answer->body.size() > size_max) return refused("the bundle would exceed 256 MiB");
    if (!answer->warnings.empty()) incomplete_[wanted.file] = answer->warnings;
    return std::move(answer->body);
  }

  // Returns the content of a JSON file; null if there is none.
  boost::json::value collect(const bundle_part& wanted) {
    const auto body = fetch(wanted);
    if (!body) {
      missing_[wanted.file] = body.error().text;
    } else if (wanted.file.ends_with(".json")) {
      return add_json(wanted.file, *body);
    } else {
      add(wanted.file, wanted.file.ends_with(".toml") ? allowed_settings(*body) : *body);
    }
    return nullptr;
  }

  boost::json::value add_json(const std::string& file, std::string_view body) {
    auto value = parse_json(body).value;
    if (!value.is_structured()) {
      missing_[file] = "the response is not JSON";
      return nullptr;
    }
    if (number_at(value, "page_count") > 1 || part(value, "next").is_string())
      incomplete_.try_emplace(file, "only the first page of the list is included");
    if (!items_at(value, "warnings").empty())
      incomplete_.try_emplace(file, "the node lacks parts of the list");
    keep_allowed_fields(value, request_.keeps_error_texts);
    add(file, json_text(value) + '\n');
    has_response_ = true;
    return value;
  }

  void collect_node(std::size_t number, const std::string& name, bool is_contacted, bool is_running) {
    const auto folder = bundle_folder_of(number, name.empty() ? "unknown" : name);
    for (const auto& one : bundle_parts_of_node(name, is_contacted)) {
      if (is_running) {
        collect({folder + one.file, one.path});
      } else {
        missing_[folder + one.file] = no_response;
      }
    }
  }

  // Returns the entry of the manifest, and adds the lines for the user.
  boost::json::object report_gaps(const std::string& what,
                                  const std::map<std::string, std::string>& reasons) {
    boost::json::object entry;
    std::map<std::string, std::vector<std::string>> by_reason;
    for (const auto& [file, reason] : reasons) {
      entry[file] = reason;
      by_reason[reason].push_back(file);
    }
    for (const auto& [reason, files] : by_reason) {
      auto line = what + ": " + files.front();
      if (files.size() > 1) line += " and " + std::to_string(files.size() - 1) + " more";
      out_.gaps.push_back(line.append(": ").append(reason));
    }
    return entry;
  }

  void add_manifest(const std::string& contacted) {
    if (!has_response_ && !out_.failure)
      out_.failure =
          error{errc::unreachable, "no request succeeded: the node is not ready, or --url is wrong"};
    const boost::json::object manifest{{"created_at", started_at_ * 1000},
                                       {"command_version", std::string{product_version}},
                                       {"node", contacted},
                                       {"error_texts", request_.keeps_error_texts},
                                       {"missing", report_gaps("missing", missing_)},
                                       {"incomplete", report_gaps("incomplete", incomplete_)}};
    add("manifest.json", json_text(manifest) + '\n');
  }

  const bundle_request& request_;
  const std::time_t started_at_ = std::time(nullptr);
  tar_archive archive_;
  std::map<std::string, std::string> missing_, incomplete_;  // the reason for each file
  std::string skip_reason_;                                  // set together with `out_.failure`
  bool has_response_ = false;
  collected_bundle out_;
};

}  // namespace

collected_bundle collect_support_bundle(const bundle_request& request) {
  return bundle_collector{request}.run();
}

}  // namespace posthorn
