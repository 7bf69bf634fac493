package io.mirrorctl.attach.failover;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.common.base.CharMatcher;
import com.google.common.base.Splitter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Finds out from the unit files whether a unit has parts, that is, units with {@code PartOf=}.
 * systemd reports only the parts that it has loaded, and it unloads those that are not in use.
 */
final class UnitParts {
  private static final Pattern PART_OF = Pattern.compile("(?m)^[ \\t]*PartOf[ \\t]*=(.*)");

  private UnitParts() {}

  /** Returns whether a unit file or drop-in in the directories declares a part of the unit. */
  static boolean areDeclared(String unit, List<Path> directories) {
    return directories.stream()
        .flatMap(UnitParts::entries)
        .flatMap(entry -> entry.toString().endsWith(".d") ? entries(entry) : Stream.of(entry))
        .filter(file -> file.toString().matches(".*\\.(service|socket|timer|path|conf)"))
        .anyMatch(file -> declaresPart(file, unit));
  }

  private static Stream<Path> entries(Path directory) {
    try (Stream<Path> entries = Files.list(directory)) {
      return entries.toList().stream();
    } catch (IOException _) {
      return Stream.empty(); // Most directories of the search path do not exist.
    }
  }

  private static boolean declaresPart(Path file, String unit) {
    try {
      return Files.isRegularFile(file)
          && PART_OF
              .matcher(Files.readString(file, ISO_8859_1).replaceAll("\\\\\\R", " "))
              .results()
              .flatMap(line -> Splitter.on(CharMatcher.whitespace()).splitToStream(line.group(1)))
              .anyMatch(unit::equals);
    } catch (IOException _) {
      return false; // systemd cannot load the file either.
    }
  }
}
