package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.cli.host.HostSystem;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.regex.PatternSyntaxException;

/** The rules by which {@code systemd-tmpfiles} deletes files; see {@code tmpfiles.d(5)}. */
record TmpfilesRules(List<Rule> rules) {
  /** A file hides those with the same name in later directories. */
  private static final List<String> DIRECTORIES =
      List.of("/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib");

  private static final Pattern FIELD = Pattern.compile("\"[^\"]*\"|'[^']*'|\\S+");
  private static final int AGE_FIELD = 5;

  private static final Map<String, String> SPECIFIERS =
      Map.of(
          "%T",
          "/tmp",
          "%V",
          "/var/tmp",
          "%C",
          "/var/cache",
          "%L",
          "/var/log",
          "%S",
          "/var/lib",
          "%t",
          "/run",
          "%h",
          "/root");

  /** A line of a configuration file. */
  record Rule(Path file, char type, String path, boolean hasAge) {
    boolean isOneOf(String types) {
      return types.indexOf(type) >= 0;
    }

    /** Returns whether the rule deletes at boot, regardless of age and exclusions. */
    boolean ignoresExclusions() {
      return isOneOf("DR");
    }

    boolean matches(Path directory) {
      try {
        return isOneOf("eRxX")
            ? directory.getFileSystem().getPathMatcher("glob:" + path).matches(directory)
            : directory.toString().equals(path);
      } catch (PatternSyntaxException _) {
        return false;
      }
    }
  }

  static TmpfilesRules read(HostSystem host) throws IOException {
    Map<String, Path> files = new TreeMap<>();
    for (String prefix : DIRECTORIES) {
      Path directory = host.path(prefix + "/tmpfiles.d");
      if (Files.isDirectory(directory)) {
        try (DirectoryStream<Path> entries = Files.newDirectoryStream(directory, "*.conf")) {
          entries.forEach(file -> files.putIfAbsent(String.valueOf(file.getFileName()), file));
        }
      }
    }
    List<Rule> rules = new ArrayList<>();
    for (Path file : files.values()) {
      if (Files.isRegularFile(file) && Files.isReadable(file)) {
        new String(Files.readAllBytes(file), UTF_8)
            .lines()
            .forEach(line -> parse(file, line).ifPresent(rules::add));
      }
    }
    return new TmpfilesRules(rules);
  }

  private static Optional<Rule> parse(Path file, String line) {
    List<String> fields =
        FIELD
            .matcher(line)
            .results()
            .map(field -> field.group().replaceAll("^[\"']|[\"']$", ""))
            .toList();
    if (fields.size() < 2 || !fields.getFirst().matches("[dDevqQCRxX]\\W*")) {
      return Optional.empty();
    }
    String path = fields.get(1).replaceFirst("(?<=.)/+$", "");
    for (Map.Entry<String, String> specifier : SPECIFIERS.entrySet()) {
      path = path.replace(specifier.getKey(), specifier.getValue());
    }
    boolean hasAge = fields.size() > AGE_FIELD && !fields.get(AGE_FIELD).equals("-");
    return Optional.of(new Rule(file, fields.getFirst().charAt(0), path, hasAge));
  }

  /**
   * Returns the lines that exclude a directory from cleaning by age. The later ones cover a rule
   * for the directory itself. A wildcard replaces characters that would need escaping.
   */
  static String exclusionOf(Path directory) {
    return "x %1$s\nx %1$s/*\nx %1$s/.*\n"
        .formatted(directory.toString().replaceAll("[^\\w/.-]+", "*"));
  }

  /** Returns the rules as they would be after the {@linkplain #exclusionOf exclusion}. */
  TmpfilesRules excluding(Path directory) {
    List<Rule> all = new ArrayList<>();
    exclusionOf(directory).lines().forEach(line -> parse(directory, line).ifPresent(all::add));
    all.addAll(rules);
    return new TmpfilesRules(all);
  }

  /**
   * Returns a rule that deletes files in a directory, at boot or when they are old.
   *
   * @param mountPoint that of the directory's file system, which no rule for a parent enters
   */
  Optional<Rule> findDeleting(Path directory, Path mountPoint) {
    boolean ages = true;
    for (Path level = directory;
        level != null && level.startsWith(mountPoint);
        level = level.getParent()) {
      for (Rule rule : rules) {
        if (rule.matches(level)) {
          if (rule.ignoresExclusions() || (ages && rule.hasAge() && rule.type() != 'x')) {
            return Optional.of(rule);
          }
          // The first rule for a directory replaces the age of later ones, and of its parents.
          ages &= rule.type() == 'X';
        }
      }
    }
    return Optional.empty();
  }
}
