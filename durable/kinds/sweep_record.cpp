#include "durable/kinds/sweep_record.hpp"

#include "access/service_manifest.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>
#include <charconv>
#include <sstream>

namespace posthorn {

sweep_record sweep_record::read(const std::string& text) {
  sweep_record out;
  std::istringstream lines{text};
  for (std::string line; std::getline(lines, line);) {
    const auto space = line.find(' ');
    const auto word = line.substr(0, space == std::string::npos ? 0 : space), rest = line.substr(space + 1);
    if (word == "stale") {
      out.stale.insert(rest);
    } else if (word == "failed") {
      out.failed.try_emplace(rest);
    } else if (word == "unlisted") {
      std::from_chars(rest.data(), rest.data() + rest.size(), out.unlisted_count);
    } else if (word == "after") {
      out.after = rest;
    } else if (word == "pass") {
      out.pass = rest;
    } else {
      out.complete.insert(line);
    }
  }
  return out;
}

std::string sweep_record::text() const {
  std::string out;
  for (const auto& item : complete) out += item + '\n';
  for (const auto& list : stale) out += "stale " + list + '\n';
  for (const auto& [path, reason] : failed) out += "failed " + path + '\n';
  if (unlisted_count != 0) out += "unlisted " + std::to_string(unlisted_count) + '\n';
  if (!after.empty()) out += "after " + after + "\npass " + pass + '\n';
  return out;
}

void sweep_record::restrict_to(const std::set<std::string>& wanted) {
  const auto index_of = [](const std::string& item) { return item.substr(0, item.rfind('@')); };
  for (const auto& item : complete) {
    if (is_list_name(item) && !wanted.contains(item)) stale.insert(index_of(item));
  }
  std::erase_if(complete, [&wanted](const auto& item) { return !wanted.contains(item); });
  std::erase_if(stale, [&](const auto& list) {
    return std::ranges::none_of(wanted, [&](const auto& item) { return index_of(item) == list; });
  });
  auto hash = lasting_hash("");
  for (const auto& item : wanted) hash = lasting_hash(item + '\n', hash);
  if (pass != std::to_string(hash)) after.clear();
  pass = std::to_string(hash);
}

}  // namespace posthorn
