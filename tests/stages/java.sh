# shellcheck shell=bash
# The stage that runs Kafka's Java client, Kafka Streams, Qpid JMS and Spring Boot. Read by tests/stages.sh.

# build_java_clients DIR: compiles into DIR/classes. It fetches the libraries into DIR/lib if their versions have changed.
build_java_clients() {
  local dir small_jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
  dir=$(realpath -m "$1")
  if ! cmp -s tests/java/pom.xml "$dir/fetched.xml"; then
    rm -rf "$dir"
    MAVEN_OPTS="${MAVEN_OPTS:-${small_jvm[*]}}" quietly mvn --batch-mode --strict-checksums --file tests/java/pom.xml \
      dependency:copy-dependencies "-DoutputDirectory=$dir/lib" || return
    cp tests/java/pom.xml "$dir/fetched.xml"
  fi
  rm -rf "$dir/classes"
  javac "${small_jvm[@]/#/-J}" --release 17 -encoding UTF-8 -parameters -proc:none -Xlint:all -Werror -cp "$dir/lib/*" \
    -d "$dir/classes" tests/java/clients/*.java
}

stage_java() {
  if ! command -v mvn >/dev/null || ! command -v javac >/dev/null; then
    skip "the tests of Java's clients need Maven and a JDK 17 or newer"
    return 0
  fi
  build_java_clients "${build_dir:?}/java"
  install_tree
  schedule java --java "$build_dir/java"
}
