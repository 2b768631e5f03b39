// Lists, chosen, sorted and paged as in RabbitMQ's management API, which every list of it uses.
//
//   parameter                means
//   page, page_size          some entries: an object with `items`, `page`, `page_count`, `page_size` (100, at most 500),
//                            `item_count`, `filtered_count` and `total_count`; without them, an array of all
//   name                     with a page: those whose name holds this text
//   use_regex=true           …or fits this expression. Both without regard to case; one that is none fits nothing
//   sort, sort_reverse=true  by this field, from the least; else by virtual host and name
//   columns=name,messages    these fields only, with dots for what is within another; also for a single entry
//   others                   are ignored
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "net/http/message.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct list_page {
  std::size_t number = 1, size = 100;
};

struct listing {
  std::optional<list_page> paged{};  // nothing: all entries, as an array
  std::string name{};
  bool is_expression = false;
  std::string sort{};
  bool is_reverse = false;
  std::vector<std::string> columns{};

  // `refused`, and why.
  [[nodiscard]] static result<listing> of(std::string_view query);

  // The entries of the page: this many, after so many others.
  [[nodiscard]] std::size_t first() const noexcept { return paged ? (paged->number - 1) * paged->size : 0; }
  [[nodiscard]] std::size_t count() const noexcept { return paged ? paged->size : SIZE_MAX; }

  // Says which names are wanted. Null: all are.
  [[nodiscard]] std::function<bool(std::string_view name)> filter() const;

  // An entry as JSON, with the wanted columns.
  [[nodiscard]] std::string text_of(const boost::json::object& entry) const;

  struct counts {
    std::size_t shown = 0;
    std::size_t filtered = 0;  // on all pages
    std::size_t total = 0;     // with those that the filter took away
  };
  // The answer, out of the entries that are shown: a JSON array.
  [[nodiscard]] response answer(std::string items, const counts& of_list) const;
};

}  // namespace posthorn::http
