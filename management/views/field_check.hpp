// Checks JSON against a Cap'n Proto struct, by the rules of capnp::JsonCodec. Unlike the codec, it names the
// field that does not fit, and rejects values that the codec would round or overwrite.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <boost/json/value.hpp>

#include <string>
#include <string_view>

namespace capnp {
class StructSchema;
}

namespace posthorn::http {

// Fails with `refused` and the path of the field, such as 'items[2].count'. It recurses as deep as `fields` is
// nested, which the JSON parser limits.
[[nodiscard]] result<void> check_fields(const capnp::StructSchema& schema, const boost::json::value& fields);

// Returns valid JSON without white space, and with UTF-8 instead of \u escapes, whose surrogate pairs the codec
// cannot read. Numbers keep their digits: parsing and printing them could change the last one.
[[nodiscard]] std::string compact_json(std::string_view valid_json);

}  // namespace posthorn::http
