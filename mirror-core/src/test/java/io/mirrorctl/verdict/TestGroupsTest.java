package io.mirrorctl.verdict;

import static com.google.common.collect.MoreCollectors.onlyElement;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Sets;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.platform.engine.TestTag;
import org.junit.platform.launcher.tagexpression.TagExpression;

/** What CONTRIBUTING.md says of the commands that run tests is true. */
class TestGroupsTest {
  private static final Path PROJECT = Path.of("..");
  private static final Pattern GROUPS =
      Pattern.compile("(?:<test.groups>|'-Dtest.groups=)([^$<']+)");
  private static final Pattern TAG = Pattern.compile("@Tag\\(\"?([\\w.]+)\"?\\)");
  private static final Pattern CLASS = Pattern.compile("`(\\w+)`");
  private static final Set<String> TAGS =
      Set.of("proof", "seeds", "extra", "nightly", FailedTest.SAFETY);
  private static final Pattern LATER = Pattern.compile("@Tag\\(\"(?:proof|extra|nightly)\"\\)");

  private static String read(String file) throws IOException {
    return Files.readString(PROJECT.resolve(file));
  }

  private static List<Path> tests() throws IOException {
    try (Stream<Path> modules = Files.list(PROJECT)) {
      var tests = new ArrayList<Path>();
      for (Path module : modules.map(module -> module.resolve("src/test/java")).toList()) {
        if (Files.isDirectory(module)) {
          try (Stream<Path> files = Files.walk(module)) {
            files.filter(file -> file.toString().endsWith(".java")).forEach(tests::add);
          }
        }
      }
      return tests;
    }
  }

  /** What each build runs, what the proof does, and what is left to {@code .ci/long}. */
  private static List<TagExpression> groups() throws IOException {
    return GROUPS
        .matcher(read("pom.xml") + read(".ci/long"))
        .results()
        .map(found -> found.group(1).replace("&amp;", "&"))
        .map(text -> TagExpression.parseFrom(text).tagExpressionOrThrow(IllegalStateException::new))
        .toList();
  }

  @Test
  void theTableNamesTheTagsThatEachCommandRuns() throws IOException {
    List<String> commands = List.of("mvn verify", "mvn verify -Pproof", ".ci/long");
    for (int i = 0; i < commands.size(); i++) {
      String start = "| `%s` |".formatted(commands.get(i));
      String row =
          read("CONTRIBUTING.md")
              .lines()
              .filter(line -> line.startsWith(start))
              .collect(onlyElement());
      TagExpression group = groups().get(i);
      assertThat(row.contains("no tag")).as(row).isEqualTo(group.evaluate(List.of()));
      for (String tag : Sets.difference(TAGS, Set.of(FailedTest.SAFETY))) {
        assertThat(row.contains("`" + tag + "`"))
            .as("%s in %s", tag, row)
            .isEqualTo(group.evaluate(List.of(TestTag.create(tag))));
      }
    }
    assertThat(read(".ci/long")).contains("-Dtest.groups=nightly");
  }

  @Test
  void theCommandsTogetherRunAllButTheLongForms() throws IOException {
    List<TagExpression> groups = groups();

    assertThat(groups).hasSize(3);
    for (Set<String> tags : Sets.powerSet(TAGS)) {
      var all = tags.stream().map(TestTag::create).toList();
      assertThat(groups.stream().anyMatch(group -> group.evaluate(all)))
          .as("some command runs what has the tags %s", tags)
          .isEqualTo(!tags.contains("nightly"));
    }
    assertThat(read(".ci/run")).contains(" verify ", " verify -Pproof");
    assertThat(read(".ci/long")).as("all seeds").contains(" -Dtest.part=1)");
  }

  @Test
  void noTestHasATagThatNobodyKnows() throws IOException {
    for (Path test : tests()) {
      assertThat(TAG.matcher(Files.readString(test)).results().map(tag -> tag.group(1)))
          .as("tags in %s", test)
          .isSubsetOf(TAGS);
    }
    assertThat(read("CONTRIBUTING.md"))
        .contains(TAGS.stream().map(tag -> "tag `" + tag + "`").toList());
  }

  /** Each has a test that each build runs, and failures of its tests are not repeated. */
  @Test
  void everyInvariantIsGuarded() throws IOException {
    List<Path> tests = tests();
    List<String> rows =
        read("docs/reference/invariants.md").lines().filter(line -> line.contains("` |")).toList();
    for (String row : rows) {
      String guards = row.substring(row.lastIndexOf('|', row.length() - 2));
      var sources = new ArrayList<String>();
      for (MatchResult name : CLASS.matcher(guards).results().toList()) {
        for (Path test : tests) {
          if (test.endsWith(name.group(1) + ".java")) {
            sources.add(Files.readString(test));
          }
        }
      }
      assertThat(sources).as("tests that each build runs: %s", row).anyMatch(TestGroupsTest::runs);
      assertThat(sources).as("tests of safety: %s", row).anyMatch(TestGroupsTest::isOfSafety);
    }
    assertThat(rows).hasSizeGreaterThan(30);
  }

  private static boolean isOfSafety(String source) {
    return source.contains("@Tag(\"safety\")")
        || FailedTest.isOfSafety(source.substring("package ".length(), source.indexOf(';')));
  }

  private static boolean runs(String source) {
    String head = source.substring(0, source.indexOf(" {\n"));
    return !LATER.matcher(head).find()
        && Stream.of(source.split("\n\n", -1))
            .anyMatch(method ->
                (method.contains("@Test") || method.contains("@ParameterizedTest"))
                    && !LATER.matcher(method).find());
  }
}
