// Converts common values between JSON and Cap'n Proto without `capnp::JsonCodec`, and with its results. The codec
// builds a further message for each conversion: that took 8 % of the CPU time of a call over HTTP.
//
// Threads   pure functions.
#pragma once

#include <capnp/compat/json.capnp.h>
#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <string>
#include <string_view>

namespace posthorn {

// Returns false if the text is invalid or unusual. The codec must then decode it into a new root.
// With `is_lenient`, unknown fields and null values are skipped.
[[nodiscard]] bool decode_json_directly(capnp::StructSchema schema, std::string_view text, bool is_lenient,
                                        capnp::MessageBuilder& to);
// Gives a repeated key its first position and its last value, as the direct decoder, JavaScript and Python do.
// The codec would decode every value. The depth limit of its parser bounds the recursion.
void merge_repeated_keys(capnp::json::Value::Builder parsed);
// The caller has limited the nesting of the value.
[[nodiscard]] std::string encode_json_directly(capnp::DynamicStruct::Reader value);

}  // namespace posthorn
