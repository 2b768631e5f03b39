// Reads the keys of one JSON object in a link's parameter, and collects what is wrong with them.
//
// Each function returns nullopt if its key is missing or invalid.
//
// Threads   a plain value; the JSON outlives it.
// Errors    name keys but never values, which may contain passwords.
#pragma once

#include "access/links/link_uri.hpp"
#include "mailbox/message/field_table.hpp"

#include <boost/json/value.hpp>

namespace posthorn {

class parameter_reader {
public:
  explicit parameter_reader(const boost::json::value& value);

  // Marks the key as known. Returns null if it is missing.
  const boost::json::value* find(const std::string& key);
  void require(const std::string& key);

  std::optional<std::string> name(const std::string& key, std::size_t size_max = UINT8_MAX);
  std::optional<std::string> one_of(const std::string& key, std::initializer_list<std::string_view> words);
  std::optional<std::int64_t> number(const std::string& key, std::int64_t least,
                                     std::int64_t most = INT64_MAX);
  std::optional<bool> flag(const std::string& key);
  std::optional<field_table> table(const std::string& key);
  // One URI or a list. The result is empty if the key is missing.
  std::vector<link_uri> uris(const std::string& key, std::string_view default_vhost, bool is_amqp10 = false);

  void reject(std::string reason);
  // Also rejects every key that was not asked for.
  [[nodiscard]] result<void> finish();

private:
  const boost::json::object* fields_;  // Null if the value is not an object.
  std::vector<std::string> known_, reasons_;
};

}  // namespace posthorn
