package io.mirrorctl.manual;

import static com.google.common.base.Preconditions.checkState;
import static java.util.Comparator.comparing;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.stream.Stream;

/**
 * The libraries and the Java runtime that a package ships.
 *
 * @param home the directory of the program, which contains {@code lib}, {@code kubernetes/lib} and
 *     {@code java}
 * @param jdk the JDK from which the runtime was linked
 * @param notices the directory {@code packaging/notices}
 */
record PackageContents(Path home, Path jdk, Path notices) {
  /** The SPDX license of a library, and the files with the notices that its jar lacks. */
  record Terms(String license, List<Path> files) {}

  /** Takes the three directories from the first arguments of a build tool. */
  static PackageContents of(String[] arguments) {
    return new PackageContents(Path.of(arguments[0]), Path.of(arguments[1]), Path.of(arguments[2]));
  }

  /** Returns the libraries of the program and of the CSI driver, sorted by name. */
  List<Path> jars() throws IOException {
    List<Path> jars = new ArrayList<>();
    for (String directory : List.of("lib", "kubernetes/lib")) {
      try (Stream<Path> files = Files.list(home.resolve(directory))) {
        files.forEach(jars::add);
      }
    }
    jars.sort(comparing(Path::getFileName));
    return jars;
  }

  static boolean isThirdParty(Path jar) {
    return !jar.getFileName().toString().startsWith("mirror-");
  }

  /** Returns the terms of a third-party jar, and fails if the table has no row for it. */
  Terms terms(Path jar) throws IOException {
    Path table = notices.resolve("libraries");
    List<List<String>> rows =
        Files.readAllLines(table).stream()
            .filter(line -> !line.isBlank() && !line.startsWith("#"))
            .map(Splitter.on(' ').omitEmptyStrings()::splitToList)
            .filter(row ->
                jar.getFileSystem()
                    .getPathMatcher("glob:" + row.getFirst())
                    .matches(jar.getFileName()))
            .toList();
    checkState(
        rows.size() == 1,
        "the license of %s is unknown; give it exactly one row in %s",
        jar.getFileName(),
        table);
    List<String> row = rows.getFirst();
    return new Terms(row.get(1), row.stream().skip(2).map(notices::resolve).toList());
  }

  /** Returns a value from the {@code release} file of the JDK, or "unknown". */
  String runtime(String key) throws IOException {
    var release = new Properties();
    try (Reader reader = Files.newBufferedReader(jdk.resolve("release"))) {
      release.load(reader);
    }
    return release.getProperty(key, "unknown").replace("\"", "");
  }
}
