#include "base/key_ring.hpp"

#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <set>

namespace key_ring_test {

using namespace posthorn;

constexpr auto message_kind = content_kind::message;

std::uint32_t master_id(std::string_view digit) { return test_master_keys(digit).ids().front(); }

struct ring_with : key_ring {
  explicit ring_with(std::string_view masters) { set_masters(test_master_keys(masters)).value(); }
  ring_with(std::string_view masters, const wrapped_key& key) : ring_with{masters} { put("v", key).value(); }

  [[nodiscard]] std::string write(std::string_view text) const {
    return encryptor{current("v")}.encrypt(message_kind, text);
  }
  [[nodiscard]] std::string read(std::string_view stored) const {
    const auto text = decrypt(message_kind, stored);
    return text ? *text : is_unknown_key(text.error()) ? "unknown" : "altered";
  }
};

wrapped_key new_key() { return ring_with{"a"}.generate(master_id("a")).value(); }

TEST_CASE("a record is decrypted only whole, unaltered and as its own kind", "[keys]") {
  const ring_with ring{"a", new_key()};
  const auto stored = ring.write("an order");
  CHECK(stored.size() == 8 + cipher_overhead);
  CHECK(ring.read(stored) == "an order");
  CHECK(ring.read(ring.write("")).empty());
  for (std::size_t i = 0; i < stored.size(); ++i) {
    auto flipped = stored;
    flipped[i] ^= 1;
    CHECK(ring.read(flipped) == (i < 8 ? "unknown" : "altered"));
    CHECK(ring.read(stored.substr(0, i)) == "altered");
  }
  CHECK(ring.decrypt(content_kind::actor_state, stored).error().code == errc::corrupted);
  CHECK(ring.failure_count() == 2 * stored.size() + 1);
}

TEST_CASE("no nonce repeats within a batch or between batches", "[keys]") {
  const ring_with ring{"a", new_key()};
  std::set<std::string> all;
  for (int batch = 0; batch < 3; ++batch) {
    encryptor with{ring.current("v")};
    for (int i = 0; i < 300; ++i) all.insert(with.encrypt(message_kind, "same"));
  }
  CHECK(all.size() == 900);
}

TEST_CASE("a node that has missed both rotations reads what was written after them", "[keys]") {
  const auto first = new_key();
  ring_with lagging{"a", first};
  auto next = ring_with{"ba"}.rewrap(first, master_id("b")).value();
  ++next.generation;
  const ring_with leader{"b", next};
  CHECK(leader.read(lagging.write("old")) == "old");
  CHECK(lagging.read(leader.write("new")) == "unknown");
  REQUIRE(lagging.set_masters(test_master_keys("ba")).has_value());
  CHECK(lagging.read(leader.write("new")) == "new");
  CHECK(leader.current("v")->hash(message_kind, "x") == lagging.current("v")->hash(message_kind, "x"));
  CHECK(leader.current("v")->hash(message_kind, "x") !=
        ring_with{"a", new_key()}.current("v")->hash(message_kind, "x"));
}

TEST_CASE("an old master key opens nothing new, even if the new one was listed early", "[keys]") {
  const ring_with both{"ab"};
  const auto first = both.rewrap(both.generate(master_id("a")).value(), master_id("a")).value();
  const ring_with after{"b", both.rewrap(first, master_id("b")).value()};
  CHECK(ring_with{"a", first}.read(after.write("new")) == "unknown");
}

TEST_CASE("a master key can be dropped only when no virtual host needs it", "[keys]") {
  const auto key = new_key();
  CHECK(is_master_key_error(ring_with{"b"}.put("v", key).error()));
  ring_with ring{"a", key};
  CHECK_FALSE(ring.set_masters(test_master_keys("b")).has_value());
  CHECK(ring.masters()->ids().front() == master_id("a"));
  ring.retire("v");
  CHECK(ring.set_masters(test_master_keys("b")).has_value());
  CHECK(ring.read(ring.write("late")) == "late");
  ring.put_none("v");
  CHECK_FALSE(ring.current("v"));
}

TEST_CASE("an inactive key encrypts nothing until another node has used it", "[keys]") {
  const auto key = new_key();
  const ring_with lagging{"a", {0, key.ciphertext}};
  CHECK_FALSE(lagging.current("v"));
  CHECK(lagging.read(ring_with{"a", key}.write("first")) == "first");
  CHECK(lagging.current("v"));
}

TEST_CASE("the keys of deleted virtual hosts do not pile up", "[keys]") {
  ring_with ring{"a", new_key()};
  const auto oldest = ring.write("oldest");
  for (int i = 0; i < 4097; ++i) ring.put("v", ring.generate(master_id("a")).value()).value();
  CHECK(ring.read(oldest) == "unknown");
  CHECK(ring.read(ring.write("newest")) == "newest");
}

TEST_CASE("a wrapped key survives its text, and an altered one is damage", "[keys]") {
  auto key = new_key();
  CHECK(wrapped_key::of_text(key.text()).value() == key);
  CHECK_FALSE(wrapped_key::of_text("-" + key.text()).has_value());
  CHECK_FALSE(wrapped_key::of_text("1:").has_value());
  key.ciphertext.back() ^= 1;
  CHECK(ring_with{"a"}.put("v", key).error().code == errc::corrupted);
}

}  // namespace key_ring_test
