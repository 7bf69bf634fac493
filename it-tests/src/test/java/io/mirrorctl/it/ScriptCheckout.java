package io.mirrorctl.it;

import static java.nio.file.StandardCopyOption.COPY_ATTRIBUTES;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;

/**
 * A checkout for tests of the scripts in {@code .ci}. It contains copies of the scripts under test,
 * and stubs that record their own calls. The stubs in {@code programs} come first on the path.
 *
 * @param directory contains the checkout, the cache and the record of the calls
 */
record ScriptCheckout(Path directory) {
  /** Returns the path of a file in the checkout. */
  Path file(String name) {
    return directory.resolve("checkout").resolve(name);
  }

  /** Copies these files from the real checkout. */
  void copy(String... names) throws IOException {
    for (String name : names) {
      Files.createDirectories(file(name).getParent());
      Files.copy(Path.of("..", name), file(name), COPY_ATTRIBUTES);
    }
  }

  void write(String name, String text) throws IOException {
    Files.createDirectories(file(name).getParent());
    Files.writeString(file(name), text);
  }

  /** Writes a stub. Its body can reach the directory outside the checkout as {@code $OUTSIDE}. */
  void stub(String name, String body) throws IOException {
    write(name, "#!/bin/sh\necho %s \"$@\" >>\"$OUTSIDE/calls\"\n%s\n".formatted(name, body));
    Files.setPosixFilePermissions(file(name), PosixFilePermissions.fromString("rwxr-xr-x"));
  }

  /** Returns the calls of the stubs with their arguments. */
  List<String> calls() throws IOException {
    Path calls = directory.resolve("calls");
    return Files.exists(calls) ? Files.readAllLines(calls) : List.of();
  }

  void forgetCalls() throws IOException {
    Files.deleteIfExists(directory.resolve("calls"));
  }

  /** Commits all files, and returns the commit. */
  String commit() {
    return shell(
            """
            git init -q && git add -A &&
            git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m test &&
            git rev-parse HEAD\
            """)
        .run()
        .out()
        .strip();
  }

  /** Returns a shell command that runs in the checkout. */
  Tool shell(String command) {
    return Tool.of("bash", "-c", command)
        .directory(file(""))
        .environment("OUTSIDE", directory)
        .environment("GIT_CONFIG_GLOBAL", "/dev/null")
        .environment("XDG_CACHE_HOME", directory.resolve("cache"))
        .environment("PATH", file("programs") + ":" + System.getenv("PATH"));
  }

  /** Returns commands that write a module's reports, with this element inside the test case. */
  static String reports(String module, String test, int cpuSeconds, String result) {
    return """
    mkdir -p %1$s/target/surefire-reports
    echo '<testsuite name="%2$s" time="1.25">
      <testcase name="one" classname="%2$s" time="1">%4$s</testcase>
    </testsuite>' >%1$s/target/surefire-reports/TEST-%2$s.xml
    printf '%3$d000\\t1250\\t%2$s\\n' >%1$s/target/surefire-reports/times.tsv
    """
        .formatted(module, test, cpuSeconds, result);
  }
}
