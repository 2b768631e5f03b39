@0xe3b1c5a7d9f20463;

struct Throw {
  place @0 :Text;
  exception @1 :Text;
}
struct Peek { exception @0 :Text; }
struct Note { text @0 :Text; }
