package io.mirrorctl.cli;

import static java.util.stream.Collectors.toMap;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Verifies that the classes, members, pages and headings to which documents refer exist. */
class DocumentReferencesTest {
  private static final Path PROJECT = Path.of("..").toAbsolutePath().normalize();
  private static final Pattern BLOCK = Pattern.compile("(?ms)^```.*?^```$");
  private static final Pattern CODE = Pattern.compile("`[^`]*`");
  private static final Pattern CLASS = Pattern.compile("`([A-Z]\\w*[a-z]\\w*)(?:[.#](\\w+))?`");
  private static final Pattern LINK = Pattern.compile("]\\(([^)#\\s]*)(?:#([^)\\s]*))?\\)");
  private static final Pattern PAGE = Pattern.compile("\\bdocs/[\\w/-]+\\.md");
  private static final Pattern HEADING = Pattern.compile("(?m)^#+ (.*)$");

  /** Names that appear in backquotes but are not classes of this project. */
  private static final Set<String> EXTERNAL_NAMES =
      Set.of(
          "FileChannel",
          "HashMap",
          "Set",
          "System",
          "MirTrace",
          "MirrorDamageLog",
          "MirrorRedoLabel",
          "MirrorRedoWrite",
          "MirrorSumsLabel",
          "MirrorSumsMarks",
          "MirrorSumsValue");

  private static Stream<Path> files(Path directory, String suffix) {
    try (Stream<Path> all = Files.walk(directory)) {
      return all.filter(file -> file.toString().endsWith(suffix)).sorted().toList().stream();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static String text(Path file) {
    try {
      return Files.readString(file);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static List<MatchResult> matches(Pattern pattern, String text) {
    return pattern.matcher(text).results().toList();
  }

  private static List<Path> modules() throws IOException {
    try (Stream<Path> all = Files.list(PROJECT)) {
      return all.map(module -> module.resolve("src")).filter(Files::isDirectory).toList();
    }
  }

  private static List<Path> pages(String... places) {
    return Stream.of(places).map(PROJECT::resolve).flatMap(place -> files(place, ".md")).toList();
  }

  @Test
  void classesAndTheirMembersExist() throws IOException {
    Map<String, String> sources =
        modules().stream()
            .flatMap(module -> files(module, ".java"))
            .filter(file -> !file.endsWith("package-info.java"))
            .collect(
                toMap(
                    file -> file.getFileName().toString().replace(".java", ""),
                    DocumentReferencesTest::text,
                    String::concat));
    List<String> missing = new ArrayList<>();
    int found = 0;
    for (Path page :
        pages(
            "ARCHITECTURE.md",
            "docs/evidence.md",
            "docs/decisions.md",
            "docs/formats.md",
            "docs/reference/formats.md",
            "docs/reference/invariants.md",
            "docs/protocols")) {
      for (MatchResult name : matches(CLASS, BLOCK.matcher(text(page)).replaceAll(""))) {
        String source = sources.get(name.group(1));
        boolean exists =
            source != null
                && (name.group(2) == null || source.matches("(?s).*\\b" + name.group(2) + "\\b.*"));
        if (exists) {
          found++;
        } else if (!EXTERNAL_NAMES.contains(name.group(1))) {
          missing.add(PROJECT.relativize(page) + ": " + name.group());
        }
      }
    }

    assertThat(missing).isEmpty();
    assertThat(found).isGreaterThan(50);
  }

  @Test
  void linksLeadToPagesAndHeadings() {
    List<String> broken = new ArrayList<>();
    int found = 0;
    for (Path page : pages("ARCHITECTURE.md", "CONTRIBUTING.md", "README.md", "docs")) {
      String prose = CODE.matcher(BLOCK.matcher(text(page)).replaceAll("")).replaceAll("");
      for (MatchResult link : matches(LINK, prose)) {
        if (link.group(1).contains(":")) {
          continue; // The link points to another site.
        }
        Path target = link.group(1).isEmpty() ? page : page.resolveSibling(link.group(1));
        if (Files.exists(target) && (link.group(2) == null || hasHeading(target, link.group(2)))) {
          found++;
        } else {
          broken.add(PROJECT.relativize(page) + ": " + link.group());
        }
      }
    }

    assertThat(broken).isEmpty();
    assertThat(found).isGreaterThan(100);
  }

  @Test
  void pagesThatTheSourceNamesExist() throws IOException {
    List<String> missing =
        modules().stream()
            .flatMap(module -> files(module, ".java"))
            .flatMap(file ->
                matches(PAGE, text(file)).stream()
                    .map(MatchResult::group)
                    .filter(page -> !Files.exists(PROJECT.resolve(page)))
                    .map(page -> PROJECT.relativize(file) + ": " + page))
            .toList();

    assertThat(missing).isEmpty();
  }

  /** Returns whether the page has a heading with the anchor, using GitHub's rules for anchors. */
  private static boolean hasHeading(Path page, String anchor) {
    return matches(HEADING, text(page)).stream()
        .map(heading -> heading.group(1).toLowerCase(Locale.ROOT))
        .map(heading -> heading.replaceAll("[^\\w\\- ]", "").strip().replace(' ', '-'))
        .anyMatch(anchor::equals);
  }
}
