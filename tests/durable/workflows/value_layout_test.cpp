// The digests of messages, and the changes of a schema that a replay finds.
#include "durable/workflows/value_layout.hpp"
#include "bank.capnp.h"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/value_digest.hpp"
#include "posthorn/workflow_kind.hpp"

#include <capnp/schema-loader.h>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace value_layout_test {

using namespace posthorn::workflows;
using bank::Balance, bank::Deposit, bank::Folder, bank::Line, bank::Notes;
using Catch::Matchers::ContainsSubstring;

template <class Struct>
capnp::StructSchema schema_of() {
  return capnp::Schema::from<Struct>();
}

template <class Struct>
value from_json(std::string_view json) {
  return {capnp::typeId<Struct>(), posthorn::flat_body(schema_of<Struct>(), std::as_bytes(std::span{json}),
                                                       posthorn::body_format::json)};
}

template <class Struct>
std::uint32_t digest(std::string_view json) {
  return digest_of({step_kind::send, "to", std::make_shared<const value>(from_json<Struct>(json))});
}

TEST_CASE("digests and layouts keep their stored form", "[layout]") {
  CHECK(digest<Folder>(R"({"title":"a","size":9,"rows":[[2,3],[]],"parent":{"isOpen":false}})") ==
        0x69324bf0);
  CHECK(layout_note(schema_of<Balance>()) == R"({"layout":{"":"97176cb66f6268d4"}})");
}

TEST_CASE("a digest depends on the values of fields, and not on their order or on unset ones", "[layout]") {
  CHECK(digest<Notes>(R"({"text":"a","caller":"b"})") == digest<Notes>(R"({"caller":"b","text":"a"})"));
  CHECK(digest<Deposit>(R"({"amount":5})") == digest<Balance>(R"({"amount":5})"));
  CHECK(digest<Line>(R"({"text":"a"})") == digest<Notes>(R"({"text":"a","caller":""})"));
  CHECK(digest<Folder>(R"({"parent":{}})") == digest<Folder>("{}"));
  std::set<std::uint32_t> seen{0};
  for (const auto* const json : {"{}", R"({"title":"a"})", R"({"title":"b"})", R"({"token":[97,0]})",
                                 R"({"size":1})", R"({"parent":{"size":1}})", R"({"parent":{"title":"a"}})",
                                 R"({"rows":[[1],[]]})", R"({"rows":[[],[1]]})", R"({"rows":[[]]})",
                                 R"({"rows":[[],[]]})", R"({"rows":[[1,0]]})", R"({"owner":{}})"}) {
    CAPTURE(json);
    CHECK(seen.insert(digest<Folder>(json)).second);
  }
}

// Compares the layout of `Folder` with that of a release in which `change` has edited one of its types.
template <class Type>
layout_change after_change(const std::function<void(capnp::schema::Node::Builder)>& change) {
  capnp::MallocMessageBuilder message;
  message.setRoot(capnp::Schema::from<Type>().getProto());
  change(message.getRoot<capnp::schema::Node>());
  capnp::SchemaLoader compiled, changed;
  compiled.loadCompiledTypeAndDependencies<Folder>();
  compiled.loadCompiledTypeAndDependencies<Deposit>();
  for (const auto one : compiled.getAllLoaded()) {
    const bool is_changed = one.getProto().getId() == capnp::typeId<Type>();
    changed.load(is_changed ? message.getRoot<capnp::schema::Node>().asReader() : one.getProto());
  }
  return compare_layout(layout_note(schema_of<Folder>()), changed.get(capnp::typeId<Folder>()).asStruct());
}

TEST_CASE("a layout shows a changed default or type, and a name that has moved", "[layout]") {
  const auto field = [](capnp::schema::Node::Builder node, unsigned index) {
    return node.getStruct().getFields()[index];
  };
  const auto renamed = after_change<Folder>([&](auto node) { field(node, 0).setName("heading"); });
  CHECK(renamed.retyped + renamed.renumbered == "");
  CHECK_FALSE(renamed.lacks_fields);
  CHECK(after_change<Folder>([&](auto node) {
          field(node, 0).getSlot().getDefaultValue().setText("old");
        }).retyped == "Folder.title");
  CHECK(after_change<Folder>([&](auto node) {
          field(node, 1).getSlot().getDefaultValue().setInt64(1);
        }).retyped == "Folder.size");
  CHECK(after_change<Deposit>([&](auto node) {
          field(node, 0).getSlot().getType().setFloat64();
          field(node, 0).getSlot().getDefaultValue().setFloat64(0);
        }).retyped == "Deposit.amount");
  CHECK(after_change<Folder::Colour>([](auto node) {
          node.getEnum().getEnumerants()[0].setName("green");
          node.getEnum().getEnumerants()[1].setName("red");
        }).renumbered == "Colour.red");
}

TEST_CASE("a note of another format is ignored", "[layout]") {
  for (const auto* const note : {"", "[]", R"({"as":"taken"})", R"({"layout":1})",
                                 R"({"layout":{"":7,"x":"12345678","99.1":"1",".":""}})"}) {
    const auto change = compare_layout(note, schema_of<Folder>());
    CHECK(change.retyped + change.renumbered == "");
  }
}

TEST_CASE("only a field that is set counts as unknown", "[layout]") {
  CHECK(has_unknown_fields(from_json<Balance>(R"({"transfers":1})"), schema_of<Deposit>()));
  CHECK(has_unknown_fields(from_json<Notes>(R"({"caller":"a"})"), schema_of<Line>()));
  CHECK(has_unknown_fields(from_json<Deposit>(R"({"amount":4294967296})"), schema_of<bank::Fail>()));
  CHECK_FALSE(has_unknown_fields(from_json<Balance>(R"({"amount":-1})"), schema_of<Deposit>()));
  CHECK_FALSE(has_unknown_fields(from_json<Notes>(R"({"text":"a","caller":""})"), schema_of<Line>()));
  const auto folder = from_json<Folder>(
      R"({"size":1,"isOpen":false,"colour":"red","owner":{"name":"b","share":2},"parent":{"token":[1]},"rows":[[2]]})");
  CHECK_FALSE(has_unknown_fields(folder, schema_of<Folder>()));
}

TEST_CASE("a recorded field that the code lacks stops a run, unless 0.5.0 has begun it", "[layout]") {
  const std::uint32_t release = GENERATE(0U, 7U);
  const auto code = [](posthorn::workflow& w, Deposit::Reader) -> posthorn::flow<> {
    w.send<Deposit>("seat/1");
    co_return;
  };
  // An empty message has the digest 1.
  const posthorn::workflows::step_spec sent{
      .kind = step_kind::send,
      .name = "seat/1",
      .input = std::make_shared<const value>(value{capnp::typeId<Deposit>()}),
      .digest = 1,
      .release = release};
  const auto parts = posthorn::workflow_kind<Deposit>("run", code).parts();
  const auto replay = [&](const char* json, const std::string& note, bool is_check) -> std::string {
    auto input = from_json<Balance>(json);
    input.type = capnp::typeId<Deposit>();
    execution run{"run/1", &parts.code, {.is_check = is_check}};
    try {
      run.replay({{.at = 1, .spec = {.input = std::make_shared<const value>(input)}, .note = note},
                  {history_entry::event::started, 1, 1, sent}},
                 1);
    } catch (const posthorn::run_stopped&) {
      return "stop: " + run.reason_of_exception();
    }
    const auto warnings = run.take_warnings();
    return warnings.empty() ? "" : "warning: " + warnings.front();
  };
  const auto* const with_field = R"({"transfers":1})";
  const std::string text = "its history has a value of Deposit with a field that the code ignores";
  const auto wider = layout_note(schema_of<Balance>());
  CHECK(replay(with_field, wider, false).starts_with("stop: " + text) == (release != 0));
  CHECK_THAT(replay(with_field, wider, true),
             ContainsSubstring((release != 0 ? "stop: " : "warning: ") + text));
  CHECK(replay(R"({"amount":1})", wider, true) == "");
  // The sender was newer, and the code has never had the field.
  CHECK(replay(with_field, layout_note(schema_of<Deposit>()), true) == "");
}

TEST_CASE("only the check reports an unknown field in a history of 0.4", "[layout]") {
  const bool is_check = GENERATE(false, true);
  const auto code = [](posthorn::workflow& w, Deposit::Reader) -> posthorn::flow<> {
    co_await w.sleep(std::chrono::seconds{1});
  };
  const auto parts = posthorn::workflow_kind<Deposit>("run", code).parts();
  auto input = from_json<Balance>(R"({"transfers":1})");
  input.type = capnp::typeId<Deposit>();
  execution run{"run/1", &parts.code, {.is_check = is_check}};
  run.replay({{.at = 1, .spec = {.input = std::make_shared<const value>(input)}},
              {history_entry::event::started, 1, 1, {step_kind::sleep}}},
             1);
  CHECK(run.take_warnings().size() == (is_check ? 1 : 0));
  CHECK(run.take_new_entries().empty());
}

TEST_CASE("a recorded number that the code's type cannot hold stops the run", "[layout]") {
  const auto code = [](posthorn::workflow& w, Deposit::Reader) -> posthorn::flow<> {
    (void)w.run("seats", [] { return std::uint8_t{1}; });
    co_return;
  };
  const auto parts = posthorn::workflow_kind<Deposit>("run", code).parts();
  const auto replay = [&parts](const char* number) {
    execution{"run/1", &parts.code}.replay(
        {{.at = 1, .spec = {.input = std::make_shared<const value>(from_json<Deposit>("{}"))}},
         {history_entry::event::started,
          1,
          1,
          {step_kind::run, "seats", posthorn::detail::plain_value(number)}}},
        1);
  };
  CHECK_NOTHROW(replay("255"));
  CHECK_THROWS_WITH(replay("256"), ContainsSubstring("has another type"));
}

}  // namespace value_layout_test
