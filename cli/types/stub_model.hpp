// The kinds of a cluster and the types of their messages, read from its OpenAPI document.
//
// Threads   plain values and pure functions.
// Limits    a schema that is unsupported, too deep or too large becomes `any`. So does recursion that passes
//           through no object.
#pragma once

#include <boost/json/value.hpp>

#include <cstddef>
#include <string>
#include <vector>

namespace posthorn::stubs {

enum class shape {
  any,
  null,
  boolean,
  integer,
  number,
  string,
  int64,
  bytes,
  literal,
  list,
  map,
  tuple,
  choice,
  record
};

struct value_type {
  shape is = shape::any;
  std::vector<value_type> parts{};  // one for a list or map, and several for a tuple or choice
  std::string literal{};            // as JSON
  std::size_t record = 0;           // an index into `model::records`
};

struct field {
  std::string name, description;
  value_type type;
  bool is_required = false;
};

// A schema gives separate records for inputs and replies, because an input may leave out more fields.
struct record {
  std::string name;  // a unique identifier of at least two words, in Pascal case
  std::string description;
  bool is_input = false;
  std::vector<field> fields{};
};

struct operation {
  std::string name, description;
  value_type input, reply;
};

struct kind {
  std::string name;
  std::vector<operation> messages{}, queries{}, signals{}, updates{};
  std::vector<operation> starts{}, calls{};  // A workflow has one start, and an activity has one call.
  std::vector<operation> outputs{};          // Their `reply` is the type of a value.
};

struct model {
  std::vector<kind> kinds;
  std::vector<record> records;
};

// Reads the kinds in `only`, or all if that is empty. The result does not depend on the order of the paths.
[[nodiscard]] model read_model(const boost::json::value& openapi, const std::vector<std::string>& only);

[[nodiscard]] std::string typescript_of(const model& cluster);
[[nodiscard]] std::string python_of(const model& cluster);

}  // namespace posthorn::stubs
